#!/bin/bash
# One campaign as an array job: each task runs its share of the seeds and keeps what it found in a directory of its own.
# A task that is preempted, cancelled or out of time receives SIGTERM, saves its state and exits with 143. It continues
# from there when it is queued again. docs/simulating/ci.md says more.
#
#   SEEDFAST=/shared/bin/seedfast OUT=/shared/campaign SEEDS=0..1000000 sbatch deploy/slurm/campaign.sbatch
#
# How many tasks is the array's business (sbatch --array=1-16 ...): `--shard auto` reads it.
#SBATCH --job-name=seedfast
#SBATCH --array=1-4
#SBATCH --ntasks=1
#SBATCH --cpus-per-task=1
#SBATCH --time=04:00:00
#SBATCH --requeue
#SBATCH --open-mode=append
#SBATCH --output=seedfast-%A-%a.log

set -euo pipefail
: "${SEEDFAST:?is the path of the program, the same build on every node}"
: "${OUT:?is a directory that every node sees}"
: "${SEEDS:?is which seeds, such as 0..1000000: a count would begin at the base of the build}"

# SCENARIOS may name some, or a cluster file that every node sees; without any, all are run that have no planted bug.
# With `exec`, the signals for the batch shell reach the program.
# shellcheck disable=SC2086
exec "$SEEDFAST" run ${SCENARIOS:-} --seeds "$SEEDS" --shard auto --jobs "${SLURM_CPUS_PER_TASK:-1}" \
    --keep-going --no-shrink --resume --out "$OUT/$SLURM_ARRAY_TASK_ID"
