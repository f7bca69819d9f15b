"""Ways in which users alter a result table in PostgreSQL.

Each script runs after the guide's migration. ``{rounded}`` stands for a type that rounds the bounds, ``{middle}`` for a bound
in the middle of the rows, and ``{database}`` for the name of the database.
"""

_KEY = "key_id, partition, epoch, window_end, window_start"
_DROP_KEY = "ALTER TABLE results DROP CONSTRAINT results_pkey"
_AUDIT = """CREATE TABLE audit (id serial, operation text, seen bigint);
    CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        INSERT INTO audit (operation, seen) SELECT TG_OP, count(*) FROM results;
        RETURN coalesce(NEW, OLD);
    END $$"""
_PARTITIONS = """ALTER TABLE results RENAME TO model;
    CREATE TABLE results (LIKE model INCLUDING ALL) PARTITION BY RANGE (window_start);
    CREATE TABLE first PARTITION OF results FOR VALUES FROM (MINVALUE) TO ({middle});
    CREATE TABLE rest PARTITION OF results DEFAULT"""
_ROW_SECURITY = "ALTER TABLE results ENABLE ROW LEVEL SECURITY"
_PUBLICATION = "CREATE PUBLICATION everything FOR TABLE results"

#: The shortcut can insert into these tables. The first three differ only in their connection or their database.
WITH_SHORTCUT = {
    "plain": "",
    "pgbouncer": "",
    "latin1": "",
    "columns": """ALTER TABLE results ADD id bigint GENERATED ALWAYS AS IDENTITY, ADD "start" text DEFAULT 'x',
        ADD item int, ADD n text GENERATED ALWAYS AS (value ->> 'n') STORED""",
    "indexes": "CREATE INDEX ON results (window_end); CREATE INDEX ON results USING spgist (key)",
    "unique": "CREATE UNIQUE INDEX ON results (md5(key), window_start, window_end)",
    "check": "ALTER TABLE results ADD CHECK (key IS NOT NULL)",
    "delete_rule": f"""{_AUDIT};
        CREATE RULE noted AS ON DELETE TO results DO INSERT INTO audit (seen) VALUES (OLD.revision)""",
    "partitions": _PARTITIONS,
    "column_grants": """REVOKE UPDATE ON results FROM collector;
        GRANT UPDATE (value, kind, revision) ON results TO collector""",
    "key_order": f"{_DROP_KEY}, ADD PRIMARY KEY (window_start, key_id, window_end, epoch, partition)",
    "unique_as_key": f"{_DROP_KEY}, ADD id bigserial PRIMARY KEY, ADD UNIQUE ({_KEY})",
    "collation": 'ALTER TABLE results ALTER key_id TYPE text COLLATE "und-x-icu"',
    "ignores_case": """CREATE COLLATION no_case (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
        ALTER TABLE results ALTER key_id TYPE text COLLATE no_case""",
    "publication": _PUBLICATION,
    "settings": """ALTER DATABASE {database} SET default_transaction_isolation = serializable;
        ALTER DATABASE {database} SET array_nulls = off;
        ALTER DATABASE {database} SET standard_conforming_strings = off;
        ALTER DATABASE {database} SET DateStyle = 'German, DMY';
        ALTER DATABASE {database} SET TimeZone = 'Asia/Kathmandu'""",
    "search_path": """CREATE SCHEMA "My App";
        GRANT USAGE ON SCHEMA "My App" TO collector;
        ALTER DATABASE {database} SET search_path = "My App", public""",
}
#: These tables need the general statements. A foreign key and a deferred constraint are triggers too.
WITHOUT_SHORTCUT = {
    "rounded": "ALTER TABLE results ALTER window_start TYPE {rounded}, ALTER window_end TYPE {rounded}",
    "deferred": "ALTER TABLE results ADD UNIQUE (key_id, epoch, window_start, window_end) INITIALLY DEFERRED",
    "foreign_key": """CREATE TABLE kinds (kind text PRIMARY KEY);
        INSERT INTO kinds VALUES ('early'), ('on-time'), ('late');
        ALTER TABLE results ADD FOREIGN KEY (kind) REFERENCES kinds""",
    "row_trigger": f"""{_AUDIT};
        CREATE TRIGGER noted AFTER INSERT OR UPDATE OR DELETE ON results FOR EACH ROW EXECUTE FUNCTION note()""",
    "statement_trigger": f"""{_AUDIT};
        CREATE TRIGGER noted AFTER INSERT OR UPDATE OR DELETE ON results EXECUTE FUNCTION note()""",
    "partition_trigger": f"""{_PARTITIONS}; {_AUDIT};
        CREATE TRIGGER noted BEFORE INSERT ON rest FOR EACH ROW EXECUTE FUNCTION note()""",
    "row_security": f"{_ROW_SECURITY}; CREATE POLICY visible ON results USING (true)",
    "hidden_rows": f"{_ROW_SECURITY}; CREATE POLICY visible ON results USING (kind <> 'early') WITH CHECK (true)",
}
#: ``follow`` cannot use these tables, or could not correct their rows, so each transaction must fail.
REFUSED = {
    "insert_rule": f"""{_AUDIT};
        CREATE RULE diverted AS ON INSERT TO results DO INSTEAD INSERT INTO audit (seen) VALUES (NEW.revision)""",
    "view": "ALTER TABLE results RENAME TO base; CREATE VIEW results AS TABLE base",
    "varchar": "ALTER TABLE results ALTER key TYPE varchar(50)",
    "no_update_grant": "REVOKE UPDATE ON results FROM collector",
    "no_select_policy": f"{_ROW_SECURITY}; CREATE POLICY blind ON results FOR INSERT WITH CHECK (true)",
    "other_key": f"{_DROP_KEY}, ADD id bigserial PRIMARY KEY",
    "deferrable_key": f"{_DROP_KEY}, ADD PRIMARY KEY ({_KEY}) DEFERRABLE",
    "no_identity": f"{_PUBLICATION}; ALTER TABLE results REPLICA IDENTITY NOTHING",
}
SETUPS = WITH_SHORTCUT | WITHOUT_SHORTCUT | REFUSED
