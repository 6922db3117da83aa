package forward

import (
	"context"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/internal/remotewrite"
	"github.com/strandline-db/strandline/shard/model"
)

// The repair of a recording rule overwrites past results, and inserts missing ones behind newer ones. A Strandline
// receiver stores these corrections like any other sample. Other receivers may reject them, and may discard the rest of
// the request. They therefore get corrections in separate requests, whose rejection is only counted.
//
// Stored samples have no origin, and a current result can be older than the correction of another rule. A worker
// therefore remembers the newest timestamp that it has sent of each recorded series.
//
// If a repair is read from storage, the shard omits the other series (see shard.Shard.SetRecorded). They are still
// repeated at the times of undelivered late samples, or if the replica has restarted since the repair. Their rejection
// is then reported, because they cannot be distinguished from late samples.

const (
	// resultAge is the maximum age of a current rule result when it is written, in milliseconds. A group waits up to a
	// minute for its input, and is then evaluated.
	resultAge = 2 * 60 * 1000
	// maxSalvaged is the maximum number of timestamps that salvage sends.
	maxSalvaged = 32
)

// resultKind classifies a sample of a recorded series.
type resultKind int

const (
	newResult       resultKind = iota // it is newer than all that the receiver has got
	correction                        // this worker has sent the same or a later timestamp
	uncertainResult                   // an earlier worker may have done so, or it is too old to be a current result
)

// sentSeries is what a worker knows about one recorded series. Times are in Unix milliseconds.
type sentSeries struct {
	newest       int64 // timestamp that this worker has sent
	unknownUntil int64 // samples up to this timestamp may have been sent before the series was tracked
}

// classify returns the kind of the next sample, and records it as sent. since is cursor.Since.
func (s *sentSeries) classify(at, since, now int64) resultKind {
	if at > now+resultAge { // A sample from a wrong clock must not turn the following results into corrections.
		return newResult
	}
	if at <= s.newest {
		return correction
	}
	s.newest = at
	if at <= s.unknownUntil || at < since-historyAge {
		return uncertainResult
	}
	return newResult
}

// sentResults has the active recorded series of a worker by the hashes of their stored keys. The zero value is empty.
type sentResults struct {
	current, previous map[uint64]sentSeries
	rotated           int64
}

func (r *sentResults) get(hash uint64) (_ sentSeries, found bool) {
	s, found := r.current[hash]
	if !found {
		s, found = r.previous[hash]
	}
	return s, found
}

// put stores a series, and forgets those that have been inactive for at least historyAge. since is cursor.Since.
func (r *sentResults) put(hash uint64, s sentSeries, since int64) {
	if r.current == nil || since-r.rotated > historyAge {
		r.previous = r.current
		r.current = map[uint64]sentSeries{}
		r.rotated = since
	}
	r.current[hash] = s
}

// hasOnlyCorrections reports whether a batch has no sample that is newer than those sent of its series.
func (r *sentResults) hasOnlyCorrections(b *model.Batch) bool {
	one := *b
	for i := range b.Series {
		one.Series = b.Series[i : i+1]
		s, found := r.get(model.HashKey(b.Series[i].Key))
		if !found || timeRangeOf(&one).MaxT > s.newest {
			return false
		}
	}
	return true
}

// isRecorded reports whether the corrections of a stored series must be sent separately.
func (t *transmission) isRecorded(key []byte) bool {
	return len(t.recorded) > 0 && t.recorded[string(model.KeyValue(key, "__name__"))]
}

// addResults adds an entry of a recorded series, whose samples are already in the columns of the buffer.
func (t *transmission) addResults(storedKey []byte, entry model.BatchSeries, now time.Time) {
	b := t.buffer
	hash := model.HashKey(storedKey)
	s, found := t.sent.get(hash)
	if !found {
		s = sentSeries{newest: math.MinInt64, unknownUntil: t.sentUntil}
	}
	lists := [...]*[]model.BatchSeries{newResult: &b.batch.Series, correction: &b.corrections, uncertainResult: &b.uncertain}
	var previous *[]model.BatchSeries
	eachSample(&b.batch, entry, func(at int64, sample model.BatchSeries) {
		list := lists[s.classify(at, t.since, now.UnixMilli())]
		if list == previous {
			last := &(*list)[len(*list)-1]
			last.To = sample.To
			last.HTo = sample.HTo
			return
		}
		*list = append(*list, sample)
		previous = list
	})
	t.sent.put(hash, s, t.since)

	// Rules record no exemplars, but another sender can use the same metric name.
	if previous == nil {
		b.batch.Series = append(b.batch.Series, entry)
	} else {
		(*previous)[len(*previous)-1].ETo = entry.ETo
	}
}

// eachSample divides the floats and then the histograms of an entry into adjacent entries of one sample.
func eachSample(b *model.Batch, entry model.BatchSeries, visit func(at int64, sample model.BatchSeries)) {
	sample := entry
	sample.HTo = entry.HFrom
	sample.ETo = entry.EFrom
	for ; sample.From < entry.To; sample.From++ {
		sample.To = sample.From + 1
		visit(b.T[sample.From], sample)
	}
	for ; sample.HFrom < entry.HTo; sample.HFrom++ {
		sample.HTo = sample.HFrom + 1
		visit(b.Hist[sample.HFrom].T, sample)
	}
}

// sendCorrections sends a lane of corrections, unless the receiver has recently rejected some. Prometheus logs each
// rejected sample, so a long repair would otherwise delay the current samples and overflow the tail.
//
// No rejection is reported, because a cause other than the timestamp also affects the new results.
func (t *transmission) sendCorrections(ctx context.Context, sender *remotewrite.Sender, part *model.Batch) error {
	d := t.d
	if at := d.correctionsPaused.Load(); at != nil && time.Since(*at) < d.o.ticks(discardTicks) {
		d.metrics.corrections.Add(float64(countSamples(part.Series)))
		return nil
	}
	result, err := d.send(ctx, sender, part)
	d.countWritten(samplesOf(result.Written))
	d.metrics.corrections.Add(float64(samplesOf(result.Rejected)))
	if samplesOf(result.Rejected) > 0 && !isOnlyDuplicate(result.Reason) {
		d.correctionsPaused.Store(new(time.Now()))
	}
	return err
}

// sendUncertain sends a lane of uncertain results. Those that are rejected for their timestamps count as corrections.
func (t *transmission) sendUncertain(ctx context.Context, sender *remotewrite.Sender, part *model.Batch) error {
	result, err := t.d.send(ctx, sender, part)
	t.d.countWritten(samplesOf(result.Written))
	if err != nil {
		return err
	}
	if !isTimestampConflict(result.Reason) {
		return t.reportRejected(ctx, result, part)
	}
	salvaged := 0
	if result.MayHaveDiscarded {
		salvaged, err = t.salvage(ctx, sender, part)
	}
	salvaged = min(salvaged, samplesOf(result.Rejected))
	t.d.countWritten(salvaged)
	t.d.metrics.corrections.Add(float64(samplesOf(result.Rejected) - salvaged))
	return err
}

// salvage repeats the samples of a lane that can be current results, and returns how many were written. The results of
// an evaluation have one timestamp, so a request per timestamp separates them from the corrections.
func (t *transmission) salvage(ctx context.Context, sender *remotewrite.Sender, part *model.Batch) (written int, _ error) {
	byTime := map[int64][]model.BatchSeries{}
	for _, entry := range part.Series {
		eachSample(part, entry, func(at int64, sample model.BatchSeries) {
			if at >= t.since-resultAge {
				byTime[at] = append(byTime[at], sample)
			}
		})
	}
	times := slices.Sorted(maps.Keys(byTime))
	evaluation := *part
	for _, at := range times[max(0, len(times)-maxSalvaged):] {
		evaluation.Series = byTime[at]
		result, err := t.d.send(ctx, sender, &evaluation)
		written += samplesOf(result.Written)
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

// isTimestampConflict reports whether Prometheus, Mimir or Thanos has rejected samples for their timestamps. Thanos may
// report only the status.
func isTimestampConflict(reason string) bool {
	return isTooLate(reason) || hasNewerSamples(reason) || strings.Contains(reason, "status 409")
}

// isOnlyDuplicate reports whether a receiver has only rejected another value for a timestamp. It may still store missing results.
func isOnlyDuplicate(reason string) bool { return hasNewerSamples(reason) && !isTooLate(reason) }
