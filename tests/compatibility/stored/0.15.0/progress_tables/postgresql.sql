CREATE TABLE public.flocktime_asides (
    table_name text NOT NULL,
    id text NOT NULL,
    partition integer,
    "position" text,
    reason text,
    record text,
    windows text,
    error text,
    stored_at timestamp with time zone,
    handled_at timestamp with time zone,
    batch text,
    number integer,
    size integer
);
CREATE TABLE public.flocktime_checkpoints (
    table_name text NOT NULL,
    partition integer NOT NULL,
    "position" text,
    state bytea
);
CREATE TABLE public.flocktime_progress (
    table_name text NOT NULL,
    partition integer NOT NULL,
    complete_until timestamp with time zone,
    idle_until timestamp with time zone,
    updated_at timestamp with time zone,
    records bigint,
    late bigint,
    bad bigint,
    run text,
    details text,
    token text
);
CREATE TABLE public.on_kafka (
    key text,
    window_start numeric NOT NULL,
    window_end numeric NOT NULL,
    value jsonb,
    kind text,
    partition integer NOT NULL,
    epoch bigint NOT NULL,
    revision bigint,
    key_id text NOT NULL,
    run text
);
CREATE TABLE public.on_redis (
    key text,
    window_start timestamp with time zone NOT NULL,
    window_end timestamp with time zone NOT NULL,
    value jsonb,
    kind text,
    partition integer NOT NULL,
    epoch bigint NOT NULL,
    revision bigint,
    key_id text NOT NULL,
    run text
);
INSERT INTO public.flocktime_checkpoints VALUES ('on_redis', 0, '{"source": {"version": 1, "cursor": "4102444880000-1", "position": 6, "clock": 4102444880000, "partial_until": 0}, "counts": {"records": 6, "late": 0, "bad": 1}, "latest_rows": [["null", 0, "2100-01-01 00:00:00.000000+00:00", "2100-01-01 00:01:00.000000+00:00", 0]]}', '\x464c4f434b52554ea8110f900001800595a2020000000000007d94288c057175657279947d94288c0873657474696e6773947d94288c077374616d70656494888c0474696d65944e8c076172726976616c944e8c04756e6974944e8c096d61785f64656c6179944b008c086d61785f6c656164944b3c8c0677696e646f77948c0854756d626c696e67944b3c4b0087948c026279944e8c086c6174656e657373944b008c056561726c79944e8c046c617465948c05436f756e74944b0186948c03616767945d948c016e94618c0b616767726567617465206e948c05636f756e74948c0b636f6c756d6e206f66206e944e8c0d66756e6374696f6e206f66206e944e758c0966756e6374696f6e73947d948c06707974686f6e948c0b63707974686f6e2d33313494758c0777696e646f7773947d94288c086f7574636f6d6573945d948c087472696767657273945d948c0777616974696e67945d94285d945d94658c06736c69636573947d944a414e13045d944e5d944b026186946173681f5d948c0674696d657273945d948a0700ce2ae426930e4a414e13048694618c096f70656e5f66726f6d944a414e13048c096b6570745f66726f6d944a414e13048c09666f72676f7474656e944a404e13048c0d6c61746573745f636c6f736564944a404e13048c0e6c61746573745f65787069726564944a404e1304758c046b657973944b018c067374616d7073947d948c05636c6f636b948a070074c8e126930e8c077265636f726473944b058c066d6973736564947d942868114b008c06706172746c79944b008c06667574757265944b008c0466756c6c944b008c03626164944b00758c0a73746570735f6261636b944b008c046c656164944b004e86948c0866696e697368656494898c0b706c61696e5f74696d657394898c0c756e69745f636865636b656494888c0966697273745f626164944e752e');
INSERT INTO public.flocktime_checkpoints VALUES ('on_kafka', 0, '{"source": {"offset": 5, "leader_epoch": 4, "metadata": "flocktime/1 q1Sh-9_ISia_zwGINzRvyQ 1772366480000 1772366480000 0 -1 0 2672054482 1772366460000 1772366460000 0 1"}, "counts": {"records": 5, "late": 0, "bad": 0}, "latest_rows": [["\"pump-1\"", 0, "1772366400000", "1772366460000", 10]]}', '\x');
INSERT INTO public.flocktime_progress VALUES ('on_redis', 0, '2100-01-01 00:01:20+00', NULL, '2027-01-09 12:45:00.210198+00', 6, 0, 1, 'redis:events:minutes', '{"clock_ms": 4102444880000, "idle_ms": 0, "read_position": 6, "read_cursor": "4102444880000-1", "loss_ms": 0, "old_rows_from_ms": 0, "old_rows_until_ms": 0, "table_oid": 16415, "progress_oid": 16429, "query": ["redis:events", null, 0, 60, 0, "tumbling", 60, 0, null], "columns": null, "rewind": null, "gap_from_ms": 0, "gap_until_ms": 4102444800000, "omitted_until_ms": 0, "kept_from_ms": 0}', '17f60e73563f8129');
INSERT INTO public.flocktime_progress VALUES ('on_kafka', 0, '2026-03-01 12:01:15+00', NULL, '2027-01-09 12:45:00.562251+00', 5, 0, 0, 'kafka:readings:minutes', '{"clock_ms": 1772366480000, "idle_ms": 0, "read_position": -1, "read_cursor": "0-0", "loss_ms": 0, "old_rows_from_ms": 0, "old_rows_until_ms": 0, "table_oid": 16452, "progress_oid": 16429, "query": ["kafka:readings", "ms", 5, 60, 0, "tumbling", 60, 0, null], "columns": ["pump", "at"], "rewind": null, "gap_from_ms": 0, "gap_until_ms": 1772366405000, "omitted_until_ms": 0, "kept_from_ms": 1772366460000}', '798a458240918336');
INSERT INTO public.on_kafka VALUES ('pump-1', 1772366400000, 1772366460000, '{"n": 3}', 'on-time', 0, 0, 10, '"pump-1"', 'kafka:readings:minutes');
INSERT INTO public.on_redis VALUES (NULL, '2100-01-01 00:00:00+00', '2100-01-01 00:01:00+00', '{"n": 3}', 'on-time', 0, 0, 0, 'null', 'redis:events:minutes');
ALTER TABLE ONLY public.flocktime_asides
    ADD CONSTRAINT flocktime_asides_pkey PRIMARY KEY (table_name, id);
ALTER TABLE ONLY public.flocktime_asides
    ADD CONSTRAINT flocktime_asides_table_name_batch_number_key UNIQUE (table_name, batch, number);
ALTER TABLE ONLY public.flocktime_checkpoints
    ADD CONSTRAINT flocktime_checkpoints_pkey PRIMARY KEY (table_name, partition);
ALTER TABLE ONLY public.flocktime_progress
    ADD CONSTRAINT flocktime_progress_pkey PRIMARY KEY (table_name, partition);
ALTER TABLE ONLY public.on_kafka
    ADD CONSTRAINT on_kafka_pkey PRIMARY KEY (key_id, partition, epoch, window_end, window_start);
ALTER TABLE ONLY public.on_redis
    ADD CONSTRAINT on_redis_pkey PRIMARY KEY (key_id, partition, epoch, window_end, window_start);
