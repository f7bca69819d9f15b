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
INSERT INTO public.flocktime_checkpoints VALUES ('on_kafka', 0, '{"source": {"offset": 0, "leader_epoch": null, "metadata": ""}, "counts": {"records": 5, "late": 0, "bad": 0}, "latest_rows": [["[\"pump-1\"]", 0, "1772366400000", "1772366460000", 10]]}', '\x');
INSERT INTO public.flocktime_progress VALUES ('on_kafka', 0, '2026-03-01 12:01:15+00', NULL, '2027-01-09 12:45:07.540006+00', 5, 0, 0, 'kafka:readings:minutes', '{"clock_ms": 1772366480000, "idle_ms": 0, "read_position": -1, "read_cursor": "0-0", "loss_ms": 0, "old_rows_from_ms": 0, "old_rows_until_ms": 0, "table_oid": 16636, "progress_oid": 16650, "query": ["kafka:readings", "ms", 5, 60, 0, "tumbling", 60, 0, null], "columns": [["pump"], "at"], "rewind": ["q1Sh-9_ISia_zwGINzRvyQ", 5, 0, 1772366334999], "gap_from_ms": 0, "gap_until_ms": 1772366405000, "omitted_until_ms": 0, "kept_from_ms": 1772366460000}', 'a4589d3fe2cfd6c6');
INSERT INTO public.on_kafka VALUES ('["pump-1"]', 1772366400000, 1772366460000, '{"n": 3}', 'on-time', 0, 0, 10, '["pump-1"]', 'kafka:readings:minutes');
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
