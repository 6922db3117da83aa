package ingest

import (
	"errors"
	"fmt"
	"hash/maphash"
	"math/rand/v2"

	"github.com/dustin/go-humanize/english"
)

var (
	errSameMillisecond = errors.New("a series stores one value per millisecond, so points within the same millisecond overwrite each other; " +
		"aggregate them in the sender, or add a tag that distinguishes them")

	// errSharedBuckets has the status 503, because the sender loses nothing if it retries until the setting is changed.
	errSharedBuckets = errors.New("another InfluxDB bucket or retention policy writes to the same series; " +
		"set influx-bucket-label to true to separate buckets, or to false to merge them, and write each retention policy to its own database")
)

// pendingSamples is the number of samples that a pointCheck records at a time.
const pendingSamples = 32

// influxSample is one field of an InfluxDB point.
type influxSample struct {
	key         []byte // in the batch
	ms          int64
	nanoseconds int64 // valid if precise; see pointCheck.arrival for a point without a timestamp
	precise     bool  // the timestamp is finer than milliseconds
}

// pointCheck detects the points of one request that InfluxDB would keep apart, but that share a sample here.
// A point with the same bucket, series and exact timestamp is an update in InfluxDB too, and is no loss.
type pointCheck struct {
	r *Request

	sharesSeries bool   // the bucket or the retention policy does not become a label
	bucket       uint64 // hash of those that do not

	// arrival stands for the time in nanoseconds that InfluxDB would give the points without a timestamp, which differs
	// between requests. It is 0 if the same points can be processed again, as from a queue.
	arrival int64

	// The first pending samples are not recorded yet, because several at a time take less time than each alone.
	pending      int
	ids          [pendingSamples]SampleID
	fingerprints [pendingSamples]uint64
	keys         [pendingSamples][]byte

	overwritten int
	example     string // a series with an overwritten sample
	// displaced has the fingerprint of the first sample that the request overwrote, by ID.
	displaced map[SampleID]uint64
	reserved  int64 // for displaced
}

func newPointCheck(r *Request, o *TextOptions, naming InfluxNaming) *pointCheck {
	var unlabeled struct{ bucket, policy string }
	if !naming.BucketLabel {
		unlabeled.bucket = o.Bucket
	}
	if !naming.PolicyLabel {
		unlabeled.policy = o.namedPolicy()
	}

	// A write to the default retention policy can collide too, although it names none.
	sharesSeries := unlabeled.bucket != "" || o.DB != "" && !naming.PolicyLabel
	c := &pointCheck{r: r, sharesSeries: sharesSeries && !naming.MergesBuckets, bucket: maphash.Comparable(r.h.seed, unlabeled)}
	if r.source == liveHTTP {
		c.arrival = rand.Int64()
	}
	return c
}

// add adds a sample. If it fails, the sample must not be stored. The caller must call recordPending before it stores the batch.
func (c *pointCheck) add(s influxSample) error {
	if !s.precise && !c.sharesSeries {
		return nil
	}
	id, err := c.r.SampleID(s.key, s.ms)
	if err != nil || id == (SampleID{}) {
		return err
	}

	if c.sharesSeries && !c.r.h.buckets.claim(SampleID{series: id.series}, c.bucket) {
		return fmt.Errorf("%w (series %s)", errSharedBuckets, keyText(s.key))
	}
	if !s.precise {
		return nil
	}

	c.ids[c.pending] = id
	c.fingerprints[c.pending] = uint64(s.nanoseconds)
	c.keys[c.pending] = s.key
	c.pending++
	if c.pending < pendingSamples {
		return nil
	}
	return c.recordPending()
}

// recordPending counts the samples that the pending ones replace, if those had other exact timestamps.
func (c *pointCheck) recordPending() error {
	n := c.pending
	if n == 0 {
		return nil
	}

	c.pending = 0
	for _, x := range c.r.h.overwrites.record(c.ids[:n], c.fingerprints[:n]) {
		if err := c.countOverwrite(x); err != nil {
			return err
		}
	}
	return nil
}

func (c *pointCheck) countOverwrite(x overwrite) error {
	id, fingerprint := c.ids[x.index], c.fingerprints[x.index]

	// A retry first displaces the last point of the earlier attempt, and then restores it. That point is not lost.
	first, known := c.displaced[id]
	if known && first == fingerprint {
		delete(c.displaced, id)
		return nil
	}

	if c.overwritten == 0 {
		c.example = keyText(c.keys[x.index])
		c.displaced = map[SampleID]uint64{}
	}
	c.overwritten++
	if !known && len(c.displaced) < recentSamples {
		c.displaced[id] = x.previous
	}
	return c.r.budget.grow(&c.reserved, collisionBytes*int64(len(c.displaced)&^255))
}

// report counts and logs the overwritten samples, and returns the error for the sender, or nil if there are none.
func (c *pointCheck) report() error {
	if c.overwritten == 0 {
		return nil
	}

	h := c.r.h
	h.metrics.overwritten.Add(float64(c.overwritten))
	h.refusals.note(c.r.Context(), 1, errSameMillisecond, func() string { return c.example })

	// Telegraf and the InfluxDB clients do not retry an error that contains "partial write".
	return fmt.Errorf("partial write: %w; %w: %s overwritten, starting with %s; all others were stored",
		errSameMillisecond, errRefused, english.Plural(c.overwritten, "sample was", "samples were"), c.example)
}
