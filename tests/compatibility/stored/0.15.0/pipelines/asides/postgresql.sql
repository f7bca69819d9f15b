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
CREATE TABLE public.results (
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
INSERT INTO public.flocktime_asides VALUES ('on_kafka', '1ad729ad5f2345cf2b017a50c3825f22', 0, '1', 'bad', '"not JSON \udcff"', NULL, 'UnicodeDecodeError(''utf-8'', b''not JSON \xff'', 9, 10, ''invalid start byte'')', '2027-01-09 12:45:05.057617+00', NULL, '0a4ac3b4ab0907b4-0', 0, 391);
INSERT INTO public.flocktime_asides VALUES ('on_kafka', '6a03569f849925a4488f3fa91bd6dc3b', 0, '3', 'late', '{"pump": "pump-1", "at": 1772366000000}', '[["1772365980000", "1772366040000"]]', NULL, '2027-01-09 12:45:05.057617+00', NULL, '0a4ac3b4ab0907b4-0', 1, 375);
INSERT INTO public.flocktime_asides VALUES ('on_kafka', 'ccf9c089e2de51f9ed168495a7d89230', 0, '4', 'bad', '{"at": 1772366480000}', NULL, 'KeyError(''pump'')', '2027-01-09 12:45:05.057617+00', NULL, '0a4ac3b4ab0907b4-0', 2, 337);
INSERT INTO public.flocktime_asides VALUES ('results', '73fe9a873ec496e6344b5da03762ffd6', 0, '4102444802000-0', 'bad', '{"shop": "Z\u00fcrich", "till": 1, "amount": 2, "flocktime": "00000_2100-01-01T00:00:02.000000Z_0000_000000000002"}', NULL, 'KeyError(''cents'')', '2027-01-09 12:45:05.257054+00', NULL, 'ea58dcaa11b0c2fc-0', 0, 432);
INSERT INTO public.flocktime_asides VALUES ('results', 'bbf3b5cf5865ef92a23d1bf779594662', 0, '4102444803000-0', 'bad', '{"json": "not JSON", "from": "a producer''s script"}', NULL, 'JSONDecodeError(''Expecting value: line 1 column 1 (char 0)'')', '2027-01-09 12:45:05.257054+00', NULL, 'ea58dcaa11b0c2fc-0', 1, 411);
INSERT INTO public.flocktime_asides VALUES ('results', 'ef55fb9ff229262c57b7775e43d984f8', 0, '4102444804000-0', 'future', '{"shop": "Z\u00fcrich", "till": 1, "cents": 4, "flocktime": "00000_2100-01-01T01:00:00.000000Z_0000_000000000002"}', NULL, NULL, '2027-01-09 12:45:05.257054+00', NULL, 'ea58dcaa11b0c2fc-0', 2, 414);
INSERT INTO public.flocktime_asides VALUES ('results', '7a4081c7c74e1dcc3cf5f11962454a32', 0, '4102444805000-0', 'bad', '{"amount": 8, "flocktime": "00000_2100-01-01T00:00:05.000000Z_0000_000000000002"}', NULL, 'KeyError(''shop'')', '2027-01-09 12:45:05.257054+00', NULL, 'ea58dcaa11b0c2fc-0', 3, 397);
INSERT INTO public.flocktime_asides VALUES ('results', '8abb98f3fc24a1a46d4f49913b7743dd', 0, '4102444876000-0', 'late', '{"shop": "Z\u00fcrich", "till": 1, "cents": 32, "flocktime": "00000_2100-01-01T00:00:06.000000Z_0000_000000000002"}', '[["2100-01-01 00:00:00.000000+00:00", "2100-01-01 00:01:00.000000+00:00"]]', NULL, '2027-01-09 12:45:05.257054+00', NULL, 'ea58dcaa11b0c2fc-0', 4, 489);
INSERT INTO public.flocktime_asides VALUES ('results', 'c8b006429cce8739f8c2d918776deccb', 0, '4102444881000-0', 'bad', '{"shop": "Z\u00fcrich", "till": 1, "amount": 128, "flocktime": "00000_2100-01-01T00:01:21.000000Z_0000_000000000002"}', NULL, 'KeyError(''cents'')', '2027-01-09 12:45:05.692181+00', NULL, '4004c6433e90122a-0', 1, 434);
INSERT INTO public.flocktime_asides VALUES ('results', '253220cd1bff4ab35e8baba23dc45e0a', 0, '4102444880000-0', 'bad', '{"shop": "Z\u00fcrich", "till": 1, "amount": 64, "flocktime": "00000_2100-01-01T00:01:20.000000Z_0000_000000000002"}', NULL, 'KeyError(''cents'')', '2027-01-09 12:45:05.692181+00', '2027-01-09 12:45:05.692181+00', '4004c6433e90122a-0', 0, 433);
INSERT INTO public.flocktime_checkpoints VALUES ('on_kafka', 0, '{"source": {"offset": 5, "leader_epoch": 4, "metadata": "flocktime/1 q1Sh-9_ISia_zwGINzRvyQ 1772366480000 1772366480000 0 -1 0 2672054482 1772366460000 1772366460000 0 1"}, "counts": {"records": 5, "late": 1, "bad": 2}, "latest_rows": [["[\"pump-1\"]", 0, "1772366400000", "1772366460000", 10]]}', '\x');
INSERT INTO public.flocktime_checkpoints VALUES ('results', 0, '{"source": {"version": 1, "cursor": "4102444876000-0", "position": 7, "clock": 4102444876000, "partial_until": 0}, "counts": {"records": 7, "late": 1, "bad": 4}, "latest_rows": [["[\"Z\\u00fcrich\",1]", 0, "2100-01-01 00:00:00.000000+00:00", "2100-01-01 00:01:00.000000+00:00", 0]]}', '\x464c4f434b52554eb9c3c4ec000180059501030000000000007d94288c057175657279947d94288c0873657474696e6773947d94288c077374616d70656494888c0474696d65948c09666c6f636b74696d65948c076172726976616c944e8c04756e6974944e8c096d61785f64656c6179944b0a8c086d61785f6c656164944b058c0677696e646f77948c0854756d626c696e67944b3c4b0087948c026279945d94288c0473686f70948c0474696c6c94658c086c6174656e657373944b008c056561726c79944e8c046c617465948c05436f756e74944b0186948c03616767945d948c0563656e747394618c0f6167677265676174652063656e7473948c0373756d948c0f636f6c756d6e206f662063656e7473948c0866756e6374696f6e9485948c1166756e6374696f6e206f662063656e7473944e758c0966756e6374696f6e73947d94681d8a0583215baa00738c06707974686f6e948c0b63707974686f6e2d33313494758c0777696e646f7773947d94288c086f7574636f6d6573945d948c087472696767657273945d948c0777616974696e67945d94285d945d94658c06736c69636573947d944a414e13045d948c075ac3bc72696368944b0186945d944b10618694617368255d948c0674696d657273945d948a078064c3e426930e4a414e13048694618c096f70656e5f66726f6d944a414e13048c096b6570745f66726f6d944a414e13048c09666f72676f7474656e944a404e13048c0d6c61746573745f636c6f736564944a404e13048c0e6c61746573745f65787069726564944a404e1304758c046b657973944b018c067374616d7073947d948c05636c6f636b948a07006b8be126930e8c077265636f726473944b068c066d6973736564947d942868154b018c06706172746c79944b008c06667574757265944b018c0466756c6c944b008c03626164944b02758c0a73746570735f6261636b944b008c046c656164948a05009b56d6008c075ac3bc72696368944b01869486948c0866696e697368656494898c0b706c61696e5f74696d657394898c0c756e69745f636865636b656494888c0966697273745f626164944e752e');
INSERT INTO public.flocktime_progress VALUES ('on_kafka', 0, '2026-03-01 12:01:15+00', NULL, '2027-01-09 12:45:05.057617+00', 5, 1, 2, 'kafka:readings:minutes', '{"clock_ms": 1772366480000, "idle_ms": 0, "read_position": -1, "read_cursor": "0-0", "loss_ms": 0, "old_rows_from_ms": 0, "old_rows_until_ms": 0, "table_oid": 16561, "progress_oid": 16575, "query": ["kafka:readings", "ms", 5, 60, 0, "tumbling", 60, 0, null], "columns": [["pump"], "at"], "rewind": null, "gap_from_ms": 0, "gap_until_ms": 1772366405000, "omitted_until_ms": 0, "kept_from_ms": 1772366460000}', '0a4ac3b4ab0907b4');
INSERT INTO public.flocktime_progress VALUES ('results', 0, '2100-01-01 00:01:12+00', NULL, '2027-01-09 12:45:05.692181+00', 10, 1, 6, 'redis:events:job', '{"clock_ms": 4102444882000, "idle_ms": 0, "read_position": 10, "read_cursor": "4102444882000-0", "loss_ms": 0, "old_rows_from_ms": 0, "old_rows_until_ms": 0, "table_oid": 16598, "progress_oid": 16575, "open_batch": ["4004c6433e90122a-0", 2, "4102444880000-0", "4102444881000-0"], "query": ["redis:events", null, 10, 5, 0, "tumbling", 60, 0, null], "columns": null, "rewind": null, "gap_from_ms": 0, "gap_until_ms": 4102444801000, "omitted_until_ms": 0, "kept_from_ms": 0}', '4004c6433e90122a');
INSERT INTO public.on_kafka VALUES ('["pump-1"]', 1772366400000, 1772366460000, '{"n": 2}', 'on-time', 0, 0, 10, '["pump-1"]', 'kafka:readings:minutes');
INSERT INTO public.results VALUES ('["Zürich", 1]', '2100-01-01 00:00:00+00', '2100-01-01 00:01:00+00', '{"cents": 1}', 'on-time', 0, 0, 0, '["Z\u00fcrich",1]', 'redis:events:job');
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
ALTER TABLE ONLY public.results
    ADD CONSTRAINT results_pkey PRIMARY KEY (key_id, partition, epoch, window_end, window_start);
