# The step flink. ./check sources this file, and provides its variables and helper functions.

# Stream windows on Apache Flink. This installs 845 MB, and needs micromamba, Java 25, Maven and 4 GB of memory.
flink() {
  local connector=5.1.0-2.3 # the latest, because there is none for Flink 2.4 yet
  local interpreter=$PWD/$home/flink-python
  say 'install: Apache Flink, in an environment of its own'
  # PyFlink has no build for a later Python.
  [ -x "$interpreter/bin/python" ] ||
    micromamba create --quiet --yes --prefix "$interpreter" --channel conda-forge python=3.13 python-gil pip
  PYTHON=$interpreter/bin/python pure_environment "$home/flink"
  UV_CONSTRAINT=$pins/flink.txt uv pip install --python "$home/flink" \
    --requirements pyproject.toml --extra flights --extra flink --extra kafka --extra testing --group check-flink
  install_kafka
  say "install: Flink's connector for Kafka"
  mvn --quiet --batch-mode dependency:copy -Dartifact="org.apache.flink:flink-sql-connector-kafka:$connector" -DoutputDirectory="$PWD/$home"
  KAFKA_JARS=$PWD/$home/kafka FLINK_KAFKA_JAR=$PWD/$home/flink-sql-connector-kafka-$connector.jar \
    JAVA_TOOL_OPTIONS=-Xmx1g PATH=$PWD/$home/flink/bin:$PATH run_pytest flink "$home/flink/bin/python" tests/flink
}
