BEGIN TRANSACTION;
CREATE TABLE notes (
	id INTEGER NOT NULL, 
	text TEXT, 
	ratio FLOAT, 
	price NUMERIC(6, 2), 
	data BLOB, 
	owner CHAR(32), 
	seen BLOB, 
	written DATETIME, 
	day DATE, 
	alarm TIME, 
	took DATETIME, 
	tags JSON, 
	deleted BOOLEAN DEFAULT 0 NOT NULL, 
	sync_position BIGINT, 
	sync_version BLOB, 
	PRIMARY KEY (id)
);
INSERT INTO "notes" VALUES(1,'größer',9.0e+999,9.5,X'00FBFF','00000000000000000000000000c0ffee',X'000064BF535BE5240000000000000002','2026-03-01 12:00:00.123456','2026-03-01','06:30:00.000000','1970-01-01 00:00:01.500000','{"colours": ["red", null]}',0,1772366400000000,X'000064BF535AF1000000000000000001');
INSERT INTO "notes" VALUES(2,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,1,1772366400000001,X'000064BF535AF1000000000000000001');
INSERT INTO "notes" VALUES(3,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,0,NULL,X'000064BF535AF1000000000000000001');
CREATE TABLE notes_sync (
	source VARCHAR(100) NOT NULL, 
	position BIGINT NOT NULL, 
	PRIMARY KEY (source)
);
INSERT INTO "notes_sync" VALUES('',1772366400000001);
INSERT INTO "notes_sync" VALUES(' columns',1);
INSERT INTO "notes_sync" VALUES(' model e8a2f24d',1);
INSERT INTO "notes_sync" VALUES(' mapped alarm',1);
INSERT INTO "notes_sync" VALUES(' mapped data',1);
INSERT INTO "notes_sync" VALUES(' mapped day',1);
INSERT INTO "notes_sync" VALUES(' mapped deleted',1);
INSERT INTO "notes_sync" VALUES(' mapped id',1);
INSERT INTO "notes_sync" VALUES(' mapped owner',1);
INSERT INTO "notes_sync" VALUES(' mapped price',1);
INSERT INTO "notes_sync" VALUES(' mapped ratio',1);
INSERT INTO "notes_sync" VALUES(' mapped seen',1);
INSERT INTO "notes_sync" VALUES(' mapped sync_version',1);
INSERT INTO "notes_sync" VALUES(' mapped tags',1);
INSERT INTO "notes_sync" VALUES(' mapped text',1);
INSERT INTO "notes_sync" VALUES(' mapped took',1);
INSERT INTO "notes_sync" VALUES(' mapped written',1);
INSERT INTO "notes_sync" VALUES('us',1772366400000001);
CREATE INDEX ix_notes_sync ON notes (sync_position, id);
COMMIT;
