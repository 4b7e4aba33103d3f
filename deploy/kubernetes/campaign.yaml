# One campaign as an Indexed Job: each pod runs its share of the seeds and keeps what it found in a directory of its own
# on a shared volume. A pod that is evicted goes on where it was when its index is run again. docs/simulating/ci.md says more.
#
# To fill in: the image (the program and a shell), the claim (ReadWriteMany), the seeds.
apiVersion: batch/v1
kind: Job
metadata:
  name: seedfast-campaign
spec:
  completionMode: Indexed
  # The number of shards: here, and behind `auto/` below.
  completions: 8
  parallelism: 8
  # A shard that found something exits 1 (3 if a run did not repeat): its result stands, so it is not run again.
  # Everything else is. An eviction, a lost node and SIGTERM (exit 143, with the state saved) do not count as attempts.
  # Exit 2 does: it may be a full volume or one that the previous pod still uses, but also a wrong flag or a refused seed.
  backoffLimitPerIndex: 6
  maxFailedIndexes: 8
  podFailurePolicy:
    rules:
      - action: Ignore
        onPodConditions:
          - type: DisruptionTarget
      - action: Ignore
        onExitCodes:
          containerName: seedfast
          operator: In
          values: [143]
      - action: FailIndex
        onExitCodes:
          containerName: seedfast
          operator: In
          values: [1, 3]
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: seedfast
          image: seedfast:latest
          command: ["/bin/sh", "-c"]
          # Kubernetes gives a pod its index, not how many there are. With `exec`, SIGTERM reaches the program and not the shell.
          args:
            - >-
              exec seedfast run --seeds 0..1000000 --shard auto/8 --jobs 2
              --keep-going --no-shrink --resume --out "/campaign/$JOB_COMPLETION_INDEX" $SCENARIOS
          env:
            # Names, or the path of a cluster file whose programs are in the image. Without any, all built-in ones run.
            - { name: SCENARIOS, value: "" }
          resources:
            requests: { cpu: "2", memory: 1Gi }
            limits: { cpu: "2", memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            runAsNonRoot: true
            runAsUser: 10001
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: campaign, mountPath: /campaign }
      securityContext:
        fsGroup: 10001
      volumes:
        - name: campaign
          persistentVolumeClaim: { claimName: seedfast-campaign }
