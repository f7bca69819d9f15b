# Prometheus alert rules for flocktime. Copy this file next to prometheus.yml, and list it there:
#
#   rule_files: [alerts.yml]
#
# docs/operations/monitoring.md explains each alert and its remedy, and which targets to scrape.

groups:
  - name: flocktime
    rules:
      - alert: WrongClock
        expr: flocktime_suspects_itself == 1
        for: 1m
        annotations:
          summary: "The clock of {{ $labels.instance }} is far from the others."
      - alert: MemberAlone
        expr: flocktime_state{state="alone"} == 1
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} reaches no other member. Check its peers, its key and the firewall."
      - alert: TooFewPeers
        expr: sum without (verdict) (flocktime_peers{verdict=~"good|wrong"}) < 2
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} has fewer than two voting peers, so it cannot detect a wrong clock."
      - alert: NotSynchronised
        expr: >
          sum without (state) (flocktime_state{state=~"synchronised|monitoring|alone"}) == 0
          or sum without (discipline) (flocktime_page_discipline{discipline=~"synchronised|none"}) == 0
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} is not synchronised with its flock. Run flocktime status on that host."
      - alert: MemberDown
        # A target is a member if it is in the job "flocktime", or has exported a member's metric within the last day.
        expr: up == 0 and (up{job="flocktime"} or last_over_time(flocktime_suspects_itself[1d]))
        for: 5m
        annotations:
          summary: "Prometheus cannot scrape the flock member at {{ $labels.instance }}. Check that it is running."
      - alert: KeysDiffer
        expr: rate(flocktime_packets_total{result="unknown_key"}[5m]) > 0
        for: 10m
        annotations:
          summary: "{{ $labels.instance }} receives packets with an unknown key. Give all members the same key."
      - alert: FlockSplit
        expr: flocktime_split_seconds > 0
        for: 1m
        annotations:
          summary: "The flock of {{ $labels.instance }} is split: its members are {{ $value | humanizeDuration }} apart."
      - alert: FlockFarFromRealTime
        expr: abs(flocktime_reference_offset_seconds) > 0.25
        for: 5m
        annotations:
          summary: "The flock of {{ $labels.instance }} is {{ $value | humanizeDuration }} from real time."
      - alert: TimestampsFromTheFuture
        expr: flocktime_ahead_seconds > 1
        for: 1m
        annotations:
          summary: "Timestamps of {{ $labels.instance }} are {{ $value | humanizeDuration }} ahead of its clock."
      - alert: TimestampsRefused
        expr: rate(flocktime_refused_total{reason="drift"}[5m]) > 0
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} is rejecting timestamps. Its log shows which node sends them."
