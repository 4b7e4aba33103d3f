# For `promtool test rules`, which `cargo xtask alerts` runs: a healthy node raises no alert, and a sick one raises each.

rule_files: [alerts.yml]

tests:
  - name: a healthy node, after an election and a short outage of its peer
    interval: 1m
    input_series:
      - { series: 'up{job="a",instance="0"}', values: 1x30 }
      - { series: 'up{job="another service",instance="1"}', values: 0x30 }
      - { series: 'seedfast_ready{job="a",instance="0"}', values: 1x27 0 0 0 }
      - { series: 'seedfast_peer_unreachable{job="a",instance="0",peer="1",cause="refused"}', values: _x28 1 1 1 }
      - { series: 'seedfast_member_connected{job="a",instance="0",peer="1"}', values: 1x27 0 0 0 }
      - { series: 'seedfast_loopback_only{job="a",instance="0"}', values: 0x30 }
      - { series: 'seedfast_identity_conflicts{job="a",instance="0"}', values: 0x30 }
      - { series: 'seedfast_peers_refused_total{job="a",instance="0"}', values: 0x24 1x5 }
      - { series: 'seedfast_certificate_expiry_timestamp_seconds{job="a",instance="0",port="peers"}', values: 9000000x30 }
      - { series: 'seedfast_peers_frames_oversized_total{job="a",instance="0"}', values: 0x30 }
      - { series: 'seedfast_device_full{job="a",instance="0"}', values: 0x30 }
      - { series: 'seedfast_checkpoint_bytes{job="a",instance="0"}', values: 40x30 }
      - { series: 'seedfast_checkpoint_bytes_limit{job="a",instance="0"}', values: 100x30 }
      - { series: 'seedfast_writes_failed_total{job="a",instance="0"}', values: 3x30 }
      - { series: 'seedfast_messages_undecodable_total{job="a",instance="0"}', values: 3x30 }
      - { series: 'seedfast_peers_queue_overflows_total{job="a",instance="0"}', values: 3x30 }
      - { series: 'seedfast_longest_turn_seconds{job="a",instance="0"}', values: 0.01x30 }
      - { series: 'seedfast_incarnation{job="a",instance="0"}', values: 7x30 }
      - { series: 'seedfast_recording_ended{job="a",instance="0"}', values: 0x30 }
      - { series: 'seedfast_leads_group{job="a",instance="0"}', values: 0x30 }
      - { series: 'seedfast_leads_group{job="a",instance="1"}', values: 1x30 }
      - { series: 'seedfast_ballot_round{job="a",instance="0"}', values: 4x24 5x5 }
      - { series: 'seedfast_learns_only{job="a",instance="0"}', values: 0x30 }
      - { series: 'seedfast_alarm{job="a",instance="0",name="quota"}', values: 0x30 }
      - { series: 'seedfast_busy_total{job="a",instance="0"}', values: 0x27 9 9 9 }
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 30m
        exp_samples: []

  - name: a node with every condition
    interval: 1m
    input_series:
      - { series: 'up{job="a",instance="1"}', values: 1 0x29 }
      - { series: 'seedfast_ready{job="a",instance="1"}', values: 1 stale }
      - { series: 'seedfast_ready{job="a",instance="0"}', values: 0x30 }
      - { series: 'seedfast_peer_unreachable{job="a",instance="0",peer="1",cause="refused"}', values: 1x28 stale }
      - { series: 'seedfast_peer_unreachable{job="a",instance="0",peer="1",cause="timeout"}', values: _x29 1 1 }
      - { series: 'seedfast_member_connected{job="a",instance="0",peer="1"}', values: 0x30 }
      - { series: 'seedfast_loopback_only{job="a",instance="0"}', values: 1x30 }
      - { series: 'seedfast_identity_conflicts{job="a",instance="0"}', values: 1x30 }
      - { series: 'seedfast_peers_refused_total{job="a",instance="0"}', values: 0+1x30 }
      - { series: 'seedfast_certificate_expiry_timestamp_seconds{job="a",instance="0",port="peers"}', values: 90000x30 }
      - { series: 'seedfast_peers_frames_oversized_total{job="a",instance="0"}', values: 0 1x29 }
      - { series: 'seedfast_device_full{job="a",instance="0"}', values: 1x30 }
      - { series: 'seedfast_checkpoint_bytes{job="a",instance="0"}', values: 60x30 }
      - { series: 'seedfast_checkpoint_bytes_limit{job="a",instance="0"}', values: 100x30 }
      - { series: 'seedfast_writes_failed_total{job="a",instance="0"}', values: 0+1x30 }
      - { series: 'seedfast_messages_undecodable_total{job="a",instance="0"}', values: 0+1x30 }
      - { series: 'seedfast_peers_queue_overflows_total{job="a",instance="0"}', values: 0+1x30 }
      - { series: 'seedfast_longest_turn_seconds{job="a",instance="0"}', values: 0.4x30 }
      - { series: 'seedfast_incarnation{job="a",instance="0"}', values: 7x24 8x5 }
      - { series: 'seedfast_recording_ended{job="a",instance="0"}', values: 0 1x29 }
      - { series: 'seedfast_leads_group{job="a",instance="0"}', values: 0x30 }
      - { series: 'seedfast_ballot_round{job="a",instance="0"}', values: 0+2x30 }
      - { series: 'seedfast_learns_only{job="a",instance="0"}', values: 1x30 }
      - { series: 'seedfast_alarm{job="a",instance="0",name="quota"}', values: 1x30 }
      - { series: 'seedfast_busy_total{job="a",instance="0"}', values: 0+9x30 }
    promql_expr_test:
      - expr: count(count by (alertname) (ALERTS{alertstate="firing"}))
        eval_time: 30m
        exp_samples: [{ labels: "{}", value: 22 }]

  - name: conditions that last for more than a day
    interval: 5m
    input_series:
      - { series: 'up{job="a",instance="1"}', values: 1 0x400 }
      - { series: 'seedfast_ready{job="a",instance="1"}', values: 1 stale }
      - { series: 'seedfast_recording_ended{job="a",instance="0"}', values: 0 1x400 }
    promql_expr_test:
      - expr: count(ALERTS{alertstate="firing"})
        eval_time: 26h
        exp_samples: [{ labels: "{}", value: 2 }]

  - name: a store that crashes every minute, and is ready in between
    interval: 30s
    input_series:
      - { series: 'up{job="a",instance="0"}', values: 1 0 1 0 1 0 1 0 1 0 1 }
      - { series: 'seedfast_ready{job="a",instance="0"}', values: 1 stale 1 stale 1 stale 1 stale 1 stale 1 }
      - { series: 'seedfast_leads_group{job="a",instance="0"}', values: 1 stale 1 stale 1 stale 1 stale 1 stale 1 }
      - { series: 'seedfast_incarnation{job="a",instance="0"}', values: 1 stale 2 stale 3 stale 4 stale 5 stale 6 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: [{ labels: '{alertname="SeedfastNodeRestarted"}', value: 1 }]
