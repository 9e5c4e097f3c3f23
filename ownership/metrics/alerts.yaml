# Prometheus alert rules. docs/repairs.md has the runbook, and *_test.yaml are the tests.
# Remove TenureNoOwner for jobs that hold locks only now and then.
groups:
  - name: tenure
    rules:
      # A process that is gone exports nothing, so these rules record which jobs, shard sets and groups are expected. A record
      # continues while every target of its job is down. The alerts fire for one more day after a record ends, because
      # service discovery can remove the targets of a job that has failed.
      - record: job:tenure_expected:group
        expr: |
          group by (job) (tenure_held)
          or
          (group by (job) (last_over_time(job:tenure_expected:group[1d])) and on (job) max by (job) (up) == 0)
      - record: job_set:tenure_expected:group
        expr: |
          group by (job, set) (tenure_shard_unowned)
          or
          (group by (job, set) (last_over_time(job_set:tenure_expected:group[1d])) and on (job) max by (job) (up) == 0)
      - record: job_group:tenure_expected:group
        expr: |
          group by (job, group) (tenure_group_lag)
          or
          (group by (job, group) (last_over_time(job_group:tenure_expected:group[1d])) and on (job) max by (job) (up) == 0)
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
      # A process with scheduled jobs holds nothing between their ticks. The last line has no job label. It applies if no
      # job is known at all.
      - alert: TenureNoOwner
        expr: |
          (group by (job) (last_over_time(job:tenure_expected:group[1d])) unless on (job) tenure_held > 0 unless on (job) tenure_job_overdue_seconds)
          or
          absent_over_time(job:tenure_expected:group[1d])
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: 'No process of {{ or $labels.job "any job" }} holds a tenure.'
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
      # An incident can have several kinds, so they are summed. A dead letter is not retried. A quarantine and an overdue job have
      # their own alerts, but a job with AtMostOnce can fail without becoming overdue.
      - alert: TenureRetrying
        expr: |
          sum without (kind) (
            rate(tenure_troubles_total{kind!~"dead_letter|quarantine|job"}[2m])
            or
            (rate(tenure_troubles_total{kind="job"}[2m]) unless on (job) min by (job, name) (tenure_job_overdue_seconds) > 300)
          ) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps retrying an error; see its log."
      # The loss is often found at a start, before the first scrape.
      - alert: TenureDataLoss
        expr: |
          increase(tenure_troubles_total{kind="data_loss"}[10m]) > 0
          or
          (tenure_troubles_total{kind="data_loss"} > 0 unless tenure_troubles_total{kind="data_loss"} offset 10m > 0)
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has found that the brokers lost records or offsets; see its log."
      - alert: TenureShardsUnowned
        expr: min by (job, set) (tenure_shard_unowned) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} shards of {{ $labels.set }} have no owner."
      # TenureShardsUnowned needs a member that reports it.
      - alert: TenureShardsNoMember
        expr: group by (job, set) (last_over_time(job_set:tenure_expected:group[1d])) unless on (job, set) tenure_shard_unowned
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No member of shard set {{ $labels.set }} reports."
      # A failing shard appears to run for a moment after each move, so the rule asks for three quarters of the time.
      - alert: TenureShardsNotRunning
        expr: avg_over_time((max by (job, set) (tenure_shard_not_running{state!="unowned"}) > bool 0)[5m:15s]) > 0.75
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Shards of {{ $labels.set }} stay starting, failing or stalled."
      - alert: TenureShardImbalance
        expr: min by (job, set) (tenure_shard_imbalance) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Shard set {{ $labels.set }} is not rebalancing."
      # The range covers a trial between two quarantines, and the crash that ends it.
      - alert: TenureQuarantined
        expr: max by (job, resource) (max_over_time(tenure_quarantined[2m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.resource }} is held back, because it keeps crashing its process."
      # Each process watches the whole group. A new process counts from its start, so the highest value counts.
      - alert: TenurePartitionStalled
        expr: max by (job, group) (tenure_group_stalled_seconds) > 300
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "A partition of group {{ $labels.group }} has not been processed for {{ $value | humanizeDuration }}."
      # TenurePartitionStalled needs a process that can read the group. The last line allows a rollback to a version of Tenure
      # without these metrics.
      - alert: TenureGroupNoMember
        expr: |
          group by (job, group) (last_over_time(job_group:tenure_expected:group[1d]))
          unless on (job, group) tenure_group_stalled_seconds
          unless on (job, group) (tenure_sink_lag unless tenure_group_lag)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Every process of group {{ $labels.group }} is down, or cannot read the group from the brokers."
      # A process that cannot read the group reports its last lag, and no stall. That lag counts only if there is no newer one.
      # The last line is for work that stores its own offsets.
      - alert: TenureSinkLag
        expr: |
          (max by (job, group) (tenure_group_lag and tenure_group_stalled_seconds) or max by (job, group) (tenure_group_lag)) > 10000
          or
          sum by (job, group) (tenure_sink_lag) > 10000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Sink {{ $labels.group }} is {{ $value }} offsets behind."
      # The range covers a move of the partition, after which the delay is 0 until the state is restored.
      - alert: TenureTimersLate
        expr: max by (job, group) (max_over_time(tenure_timer_delay_seconds[2m])) > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Timers of group {{ $labels.group }} are overdue by {{ $value | humanizeDuration }}."
      # A replica that cannot reach the backend does not see the runs of the others, so the lowest value counts.
      - alert: TenureJobOverdue
        expr: min by (job, name) (tenure_job_overdue_seconds) > 300
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Scheduled job {{ $labels.name }} is overdue by {{ $value | humanizeDuration }}."
