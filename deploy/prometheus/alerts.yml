# Alerts for seedfast-kv and for protocols (docs/operating/monitoring.md). Scrape each cluster in a job of its own.

groups:
  # Both servers export every metric of this group.
  - name: seedfast-nodes
    rules:
      - alert: SeedfastNodeDown
        # The first operand recognises a node of Seedfast, and the second keeps the alert raised beyond a day.
        expr: >
          up == 0 and on (job, instance)
          (last_over_time(seedfast_ready[1d]) or ALERTS{alertname="SeedfastNodeDown"})
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not respond: check its service and its log"
      - alert: SeedfastNodeNotReady
        expr: seedfast_ready == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is not ready, so stopping another node may cost the majority: /readyz has the reason"
      - alert: SeedfastPeerUnreachable
        # The cause may change between attempts, which must not restart the wait.
        expr: max without (cause) (seedfast_peer_unreachable) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot connect to node {{ $labels.peer }}: its log has the cause"
      - alert: SeedfastListensOnLoopback
        expr: seedfast_loopback_only == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} listens only on loopback, although other machines need the port: check its host name"
      - alert: SeedfastIdentityConflict
        expr: seedfast_identity_conflicts > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} refuses a peer of another installation, generation or history, or a duplicate: its log names the peer"
      - alert: SeedfastPeerRefused
        expr: increase(seedfast_peers_refused_total[10m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} keeps refusing a peer of another cluster, or with other types: its log names the peer"
      - alert: SeedfastCertificateExpires
        expr: seedfast_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The certificate of {{ $labels.instance }} for {{ $labels.port }} expires within two weeks: renew it"
      - alert: SeedfastFramesOversized
        expr: increase(seedfast_peers_frames_oversized_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} drops messages that exceed the size limit, which is a bug of the sender"
      - alert: SeedfastMemberDisconnected
        expr: seedfast_member_connected == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is not connected to the member {{ $labels.peer }}: run the command status"
      - alert: SeedfastQueueOverflows
        expr: increase(seedfast_peers_queue_overflows_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} sends faster than a peer receives, and drops messages"
      - alert: SeedfastWritesFail
        expr: increase(seedfast_writes_failed_total[10m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "Writes of {{ $labels.instance }} fail: check the free space of its file system, and its disk"
      - alert: SeedfastTurnTooLong
        # Set the bound to half of your election timeout.
        expr: seedfast_longest_turn_seconds > 0.15
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Turns of {{ $labels.instance }} take up to {{ $value | humanizeDuration }}, which can cause elections"
      - alert: SeedfastNodeRestarted
        expr: changes(seedfast_incarnation[10m]) > 0
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.instance }} has restarted"
      - alert: SeedfastRecordingEnded
        expr: seedfast_recording_ended == 1
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} no longer records its turns: its log has the cause"

  - name: seedfast-protocol
    rules:
      - alert: SeedfastDeviceFull
        expr: seedfast_device_full == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Records or checkpoints do not fit the device of {{ $labels.instance }}: run the command grow"
      - alert: SeedfastCheckpointLarge
        expr: seedfast_checkpoint_bytes > seedfast_checkpoint_bytes_limit / 2
        labels: { severity: warning }
        annotations:
          summary: "The checkpoint of {{ $labels.instance }} takes over half of its room: run the command grow"
      - alert: SeedfastMessagesUndecodable
        expr: increase(seedfast_messages_undecodable_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot decode messages: check that its peers have compatible types"

  - name: seedfast-kv
    rules:
      - alert: SeedfastNoLeader
        expr: max by (job, group) (seedfast_leads_group) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "No replica of {{ $labels.job }} leads, so the store serves no writes"
      - alert: SeedfastElectionsRepeat
        expr: delta(seedfast_ballot_round[15m]) > 10
        labels: { severity: warning }
        annotations:
          summary: "Elections repeat at {{ $labels.instance }}: check the links and the disks"
      - alert: SeedfastVoteMissing
        expr: seedfast_learns_only == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has lost its journal and does not vote: replace it"
      - alert: SeedfastAlarm
        expr: seedfast_alarm == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has raised the alarm {{ $labels.name }}: its log says what to do"
      - alert: SeedfastOverloaded
        expr: rate(seedfast_busy_total[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} keeps refusing commands: its disk is too slow, or its journal too small"
