package budget

import "context"

// writerBytes is the memory that is allowed for a job that writes blocks.
const writerBytes = 24 << 20

// concurrentWritersBytes is the capacity at which a block rewrite and a seal can run concurrently. It allows
// writerBytes for each, and as much for a flush and a hash, which never wait for either.
const concurrentWritersBytes = 3 * writerBytes

// slot admits one job at a time, in order of arrival.
type slot chan struct{}

// SetCapacity sets the memory that is available for the jobs that Used covers, in bytes. It determines
// how many jobs start, and never interrupts one. The default is no limit.
func (js *Jobs) SetCapacity(bytes int64) { js.memory.softLimit.Store(bytes) }

// Busy reports whether a block rewrite, a seal or a hash is in progress.
func (js *Jobs) Busy() bool {
	for _, s := range js.slots {
		if len(s) > 0 {
			return true
		}
	}
	return false
}

// acquireSlots waits until the job may start. releaseSlots must be called even if it fails.
func (j *Job) acquireSlots(ctx context.Context) error {
	lane := j.kind.traits().lane
	if lane == noLane || j.hasSlot {
		return nil
	}
	if err := j.acquire(ctx, j.jobs.slots[lane], "other jobs"); err != nil {
		return err
	}
	j.hasSlot = true
	if lane == hashLane {
		return nil
	}
	if j.jobs.memory.softLimit.Load() < concurrentWritersBytes {
		return j.acquire(ctx, j.jobs.writer, "memory")
	}
	select {
	case j.jobs.writer <- struct{}{}: // Memory can become scarce while the job runs.
		j.slots = append(j.slots, j.jobs.writer)
	default:
	}
	return nil
}

func (j *Job) acquire(ctx context.Context, s slot, reason string) error {
	resume := j.Wait(reason)
	defer resume()
	select {
	case s <- struct{}{}:
		j.slots = append(j.slots, s)
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (j *Job) releaseSlots() {
	for _, s := range j.slots {
		<-s
	}
}
