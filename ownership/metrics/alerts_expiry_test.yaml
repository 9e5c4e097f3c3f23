# Tests of how long alerts.yaml remembers a job or set. They are apart from alerts_test.yaml because a day in steps of a
# minute is slow. Series have one sample an hour.
rule_files: [alerts.yaml]
evaluation_interval: 1h
tests:
  - name: every process is gone, and the targets stay down for more than a day
    interval: 1h
    input_series:
      - {series: 'tenure_held{job="app", instance="a"}', values: 1x1 stale}
      - {series: 'tenure_held{job="app", instance="b"}', values: 0x1 stale}
      - {series: 'tenure_shard_unowned{job="app", instance="a", set="orders"}', values: 0x1 stale}
      - {series: 'up{job="app", instance="a"}', values: 1x1 0x30}
      - {series: 'up{job="app", instance="b"}', values: 1x1 0x30}
    alert_rule_test:
      - alertname: TenureNoOwner
        eval_time: 3h
        exp_alerts:
          - exp_labels: {severity: critical, job: app}
            exp_annotations: {summary: "No process of app holds a tenure."}
      - alertname: TenureNoOwner
        eval_time: 30h
        exp_alerts:
          - exp_labels: {severity: critical, job: app}
            exp_annotations: {summary: "No process of app holds a tenure."}
      - alertname: TenureShardsNoMember
        eval_time: 3h
        exp_alerts:
          - exp_labels: {severity: critical, job: app, set: orders}
            exp_annotations: {summary: "No member of shard set orders reports."}
      - alertname: TenureShardsNoMember
        eval_time: 30h
        exp_alerts:
          - exp_labels: {severity: critical, job: app, set: orders}
            exp_annotations: {summary: "No member of shard set orders reports."}

  - name: one of two jobs is gone with its targets, and is forgotten after a day
    interval: 1h
    input_series:
      - {series: 'tenure_held{job="app", instance="a"}', values: 1x1 stale}
      - {series: 'tenure_shard_unowned{job="app", instance="a", set="orders"}', values: 0x1 stale}
      - {series: 'up{job="app", instance="a"}', values: 1x1 stale}
      - {series: 'tenure_held{job="other", instance="z"}', values: 1x30}
      - {series: 'up{job="other", instance="z"}', values: 1x30}
    alert_rule_test:
      - alertname: TenureNoOwner
        eval_time: 3h
        exp_alerts:
          - exp_labels: {severity: critical, job: app}
            exp_annotations: {summary: "No process of app holds a tenure."}
      - alertname: TenureNoOwner
        eval_time: 23h
        exp_alerts:
          - exp_labels: {severity: critical, job: app}
            exp_annotations: {summary: "No process of app holds a tenure."}
      - {alertname: TenureNoOwner, eval_time: 26h, exp_alerts: []}
      - alertname: TenureShardsNoMember
        eval_time: 23h
        exp_alerts:
          - exp_labels: {severity: critical, job: app, set: orders}
            exp_annotations: {summary: "No member of shard set orders reports."}
      - {alertname: TenureShardsNoMember, eval_time: 26h, exp_alerts: []}

  - name: a job that has stopped using Tenure is forgotten after a day
    interval: 1h
    input_series:
      - {series: 'tenure_held{job="app", instance="a"}', values: 1x1 stale}
      - {series: 'up{job="app", instance="a"}', values: 1x30}
      - {series: 'tenure_held{job="other", instance="z"}', values: 1x30}
      - {series: 'up{job="other", instance="z"}', values: 1x30}
    alert_rule_test:
      - alertname: TenureNoOwner
        eval_time: 3h
        exp_alerts:
          - exp_labels: {severity: critical, job: app}
            exp_annotations: {summary: "No process of app holds a tenure."}
      - {alertname: TenureNoOwner, eval_time: 26h, exp_alerts: []}
