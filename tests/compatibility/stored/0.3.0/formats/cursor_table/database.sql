BEGIN TRANSACTION;
CREATE TABLE notes (
	id INTEGER NOT NULL, 
	text TEXT, 
	retired TEXT, 
	deleted BOOLEAN DEFAULT 0 NOT NULL, 
	sync_position BIGINT, 
	sync_version BLOB, never_mapped TEXT, 
	PRIMARY KEY (id)
);
INSERT INTO "notes" VALUES(1,'paper',NULL,0,1772366400000000,X'000064BF535AF1000000000000000001',NULL);
CREATE TABLE notes_sync (
	source VARCHAR(100) NOT NULL, 
	position BIGINT NOT NULL, 
	PRIMARY KEY (source)
);
INSERT INTO "notes_sync" VALUES('',1772366400000000);
INSERT INTO "notes_sync" VALUES(' columns',1);
INSERT INTO "notes_sync" VALUES(' model 07f22574',1);
INSERT INTO "notes_sync" VALUES(' mapped deleted',1);
INSERT INTO "notes_sync" VALUES(' mapped id',1);
INSERT INTO "notes_sync" VALUES(' mapped retired',1);
INSERT INTO "notes_sync" VALUES(' mapped sync_version',1);
INSERT INTO "notes_sync" VALUES(' mapped text',1);
INSERT INTO "notes_sync" VALUES(' unmapped never_mapped',1);
INSERT INTO "notes_sync" VALUES('us',1772366400000000);
INSERT INTO "notes_sync" VALUES(' model b05630dd',1);
INSERT INTO "notes_sync" VALUES(' b05630dd retired',1);
CREATE INDEX ix_notes_sync ON notes (sync_position, id);
COMMIT;
