-- What flocktime 0.11.0 submits for COUNTS in test_several_topics.py. Never regenerate this file.
DROP TEMPORARY VIEW IF EXISTS `records_clocked`

DROP TEMPORARY TABLE IF EXISTS `records_messages`

CREATE TEMPORARY TABLE `records_messages` (
    kafka_partition INT METADATA FROM 'partition' VIRTUAL,
    kafka_offset BIGINT METADATA FROM 'offset' VIRTUAL,
    kafka_time TIMESTAMP_LTZ(3) METADATA FROM 'timestamp' VIRTUAL,
    kafka_ms AS CAST(TIMESTAMPDIFF(MINUTE, TO_TIMESTAMP_LTZ(0, 3), kafka_time) AS BIGINT) * 60000
        + EXTRACT(SECOND FROM kafka_time) * 1000 + EXTRACT(MILLISECOND FROM kafka_time)
) LIKE `records` (EXCLUDING WATERMARKS)

CREATE TEMPORARY VIEW `records_clocked` AS
SELECT *, CASE
    WHEN `at` IS NULL OR `shop` IS NULL THEN 'bad'
    WHEN `at` > log_clock + 60000 THEN 'future'
    WHEN log_clock >= `at` - MOD(MOD(`at`, 600000) + 600000, 600000) + 630000 THEN 'late'
END AS reason
FROM (
    SELECT *,
        CAST(FLOOR(kafka_ms * 1) AS BIGINT) AS `message timestamp`,
        MAX(kafka_ms) OVER (PARTITION BY kafka_partition ORDER BY PROCTIME() ROWS UNBOUNDED PRECEDING) * 1 AS log_clock
    FROM `records_messages`
)

EXECUTE STATEMENT SET BEGIN
INSERT INTO `results`
SELECT `shop`, window_start, COUNT(*) AS `n`
FROM (SELECT *, CAST(`at` - MOD(MOD(`at`, 600000) + 600000, 600000) AS BIGINT) AS window_start FROM `records_clocked`)
WHERE (reason IS NULL OR reason = 'late') AND log_clock < window_start + 630000
GROUP BY `shop`, window_start;
INSERT INTO `asides`
SELECT kafka_partition, kafka_offset, reason FROM `records_clocked` WHERE reason IS NOT NULL;
END
