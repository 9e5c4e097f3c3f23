# Prometheus alert rules. docs/operations.md has the runbook.
# Remove TenureNoOwner for jobs that hold locks only now and then.
groups:
  - name: tenure
    rules:
      - alert: TenureStaleWrite
        expr: increase(tenure_verdicts_total{verdict=~"stale|expired"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} tried to write after its tenure had ended, and was refused."
      - alert: TenureLost
        expr: increase(tenure_transitions_total{state="lost", cause!~"revoked|closed|released"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} lost a tenure ({{ $labels.cause }})."
      - alert: TenureNoOwner
        expr: sum by (job) (tenure_held) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No process of {{ $labels.job }} holds a tenure."
      - alert: TenureSlowRenewals
        expr: histogram_quantile(0.9, sum by (job, instance, le) (rate(tenure_renewal_duration_seconds_bucket[5m]))) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Renewals of {{ $labels.instance }} take more than a second."
      - alert: TenureUnknownOutcomes
        expr: sum by (job, instance) (rate(tenure_unknown_outcomes_total[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Requests of {{ $labels.instance }} keep timing out."
      - alert: TenureRetrying
        expr: rate(tenure_troubles_total[2m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps retrying an error; see its log."
      - alert: TenureShardsUnowned
        expr: min by (job, set) (tenure_shard_unowned) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} shards of {{ $labels.set }} have no owner."
      - alert: TenureShardImbalance
        expr: min by (job, set) (tenure_shard_imbalance) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Shard set {{ $labels.set }} is not rebalancing."
      - alert: TenureSinkLag
        expr: sum by (job, group) (tenure_sink_lag) > 10000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Sink {{ $labels.group }} is {{ $value }} offsets behind."
