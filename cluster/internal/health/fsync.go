package health

import (
	"fmt"
	"slices"
	"time"
)

const (
	// A node reports its fsync time from the most recent probe intervals in which it had an fsync.
	fsyncSamples    = 9
	minFsyncSamples = 5
	// fsyncSampleAge is long, so that the result does not come and go between infrequent writes.
	fsyncSampleAge = 5 * time.Minute

	// A disk is slower or slow if its fsync time exceeds the typical one by both the margin and the factor.
	slowerDiskMargin = 50 * time.Millisecond
	slowDiskMargin   = 100 * time.Millisecond
	fsyncFactor      = 3
)

// FsyncTime has the quartiles of the recent durations of a node's WAL fsyncs. It is zero if they are unknown.
type FsyncTime struct {
	Low  time.Duration `json:"low"`
	High time.Duration `json:"high"`
}

// fsyncWindow derives the FsyncTime from the counters of a WAL.
type fsyncWindow struct {
	count   int64 // the counters at the previous call of observe
	total   time.Duration
	samples []fsyncSample // oldest first
}

// fsyncSample is the mean duration of the fsyncs in one interval.
type fsyncSample struct {
	at   time.Time
	mean time.Duration
}

// observe records the current number and total duration of the fsyncs, and returns the resulting quartiles.
func (w *fsyncWindow) observe(count int64, total time.Duration, now time.Time) FsyncTime {
	if count > w.count {
		mean := (total - w.total) / time.Duration(count-w.count)
		w.samples = append(w.samples, fsyncSample{at: now, mean: max(mean, 1)}) // zero would mean unknown
		w.count = count
		w.total = total
	}

	for len(w.samples) > fsyncSamples || len(w.samples) > 0 && now.Sub(w.samples[0].at) > fsyncSampleAge {
		w.samples = w.samples[1:]
	}
	if len(w.samples) < minFsyncSamples {
		return FsyncTime{}
	}

	means := make([]time.Duration, len(w.samples))
	for i, s := range w.samples {
		means[i] = s.mean
	}
	slices.Sort(means)
	quarter := len(means) / 4
	return FsyncTime{Low: means[quarter], High: means[len(means)-1-quarter]}
}

// findSlowDisks compares each disk with the typical one, so that a cluster whose disks are all slow is healthy.
//
// It compares a node's lower quartile with the typical upper one. If all disks become slow or recover together,
// no node is therefore blamed for having measured that a few fsyncs earlier or later than the others.
func (d *diagnosis) findSlowDisks(running []string) {
	var known []time.Duration
	for _, node := range running {
		if high := d.reports[node].Fsync.High; high > 0 {
			known = append(known, high)
		}
	}
	if len(known) == 0 {
		return
	}
	typical := lowMedian(known)

	for _, node := range running {
		own := d.reports[node].Fsync.Low
		if own <= fsyncFactor*typical {
			continue
		}
		if own > typical+slowerDiskMargin {
			d.add(node, causeSlowerDisk, "")
		}
		if own > typical+slowDiskMargin {
			d.add(node, CauseSlowDisk, fmt.Sprintf("has a WAL fsync time of %s, compared with %s for the other nodes",
				own.Round(time.Millisecond), typical.Round(100*time.Microsecond)))
		}
	}
}
