BEGIN TRANSACTION;
CREATE TABLE notes (
	id INTEGER NOT NULL, 
	text TEXT, 
	stars INTEGER, 
	low INTEGER, 
	high INTEGER, 
	deleted BOOLEAN DEFAULT 0 NOT NULL, 
	sync_position BIGINT, 
	sync_version BLOB, 
	sync_version_text BLOB, 
	sync_version_stars BLOB, 
	sync_version_low BLOB, 
	sync_version_high BLOB, 
	sync_version_deleted BLOB, 
	PRIMARY KEY (id), 
	CONSTRAINT in_order CHECK (low <= high)
);
INSERT INTO "notes" VALUES(1,'from the sender',1,4,5,0,1772366400000000,X'000064BF535CD9480000000000000001',X'000064BF535CD9480000000000000001',X'000064BF535AF1000000000000000001',X'000064BF535CD9480000000000000001',X'000064BF535CD9480000000000000001',X'000064BF535AF1000000000000000001');
INSERT INTO "notes" VALUES(2,NULL,NULL,NULL,NULL,1,1772366400000001,X'000064BF535CD9480000000000000001',X'000064BF535AF1000000000000000001',X'000064BF535AF1000000000000000001',X'000064BF535AF1000000000000000001',X'000064BF535AF1000000000000000001',X'000064BF535CD9480000000000000001');
CREATE TABLE notes_sync (
	source VARCHAR(100) NOT NULL, 
	position BIGINT NOT NULL, 
	PRIMARY KEY (source)
);
INSERT INTO "notes_sync" VALUES('',1772366400000001);
INSERT INTO "notes_sync" VALUES(' columns',1);
INSERT INTO "notes_sync" VALUES(' model f027c9ff',1);
INSERT INTO "notes_sync" VALUES(' mapped deleted',1);
INSERT INTO "notes_sync" VALUES(' mapped high',1);
INSERT INTO "notes_sync" VALUES(' mapped id',1);
INSERT INTO "notes_sync" VALUES(' mapped low',1);
INSERT INTO "notes_sync" VALUES(' mapped stars',1);
INSERT INTO "notes_sync" VALUES(' mapped sync_version',1);
INSERT INTO "notes_sync" VALUES(' mapped sync_version_deleted',1);
INSERT INTO "notes_sync" VALUES(' mapped sync_version_high',1);
INSERT INTO "notes_sync" VALUES(' mapped sync_version_low',1);
INSERT INTO "notes_sync" VALUES(' mapped sync_version_stars',1);
INSERT INTO "notes_sync" VALUES(' mapped sync_version_text',1);
INSERT INTO "notes_sync" VALUES(' mapped text',1);
CREATE INDEX ix_notes_sync ON notes (sync_position, id);
COMMIT;
