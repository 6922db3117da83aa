package ingest

import (
	"errors"
	"fmt"
	"hash/maphash"
	"math"

	"github.com/dustin/go-humanize/english"
)

var (
	errSameMillisecond = errors.New("a series stores one value per millisecond, so points within the same millisecond overwrite each other; " +
		"aggregate them in the sender, or add a tag that distinguishes them")

	// errSharedBuckets has the status 503, because the sender loses nothing if it retries until the setting is changed.
	errSharedBuckets = errors.New("the point would overwrite one of another InfluxDB bucket or retention policy; " +
		"set influx-bucket-label to true on the server, or write each retention policy to its own database")
)

// influxSample is one field of an InfluxDB point.
type influxSample struct {
	key         []byte
	ms          int64
	nanoseconds int64 // valid if precise
	precise     bool  // the timestamp is finer than milliseconds
	value       float64
}

// pointCheck detects the points of one request that InfluxDB would keep apart, but that share a sample here.
// A point with the same bucket, series and exact timestamp is an update in InfluxDB too, and is no loss.
type pointCheck struct {
	r *Request

	sharesSeries bool   // the bucket or the retention policy does not become a label
	bucket       uint32 // hash of those that do not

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
	return &pointCheck{r: r, sharesSeries: sharesSeries, bucket: uint32(maphash.Comparable(r.h.seed, unlabeled))}
}

// add records a sample. If it fails, the sample must not be stored.
func (c *pointCheck) add(s influxSample) error {
	if !s.precise && !c.sharesSeries {
		return nil
	}
	id, err := c.r.SampleID(s.key, s.ms)
	if err != nil || id == (SampleID{}) {
		return err
	}

	if c.sharesSeries {
		value := uint32(maphash.Comparable(c.r.h.seed, math.Float64bits(s.value)))
		if !c.r.h.buckets.claim(id, c.bucket, value) {
			return fmt.Errorf("%w (series %s)", errSharedBuckets, keyText(s.key))
		}
	}
	if s.precise {
		return c.countOverwrite(id, s)
	}
	return nil
}

// countOverwrite counts the sample that s replaces, if that had another exact timestamp.
func (c *pointCheck) countOverwrite(id SampleID, s influxSample) error {
	fingerprint := uint64(s.nanoseconds)
	previous, replaces := c.r.h.overwrites.replace(id, fingerprint)
	if !replaces {
		return nil
	}

	// A retry first displaces the last point of the earlier attempt, and then restores it. That point is not lost.
	first, known := c.displaced[id]
	if known && first == fingerprint {
		delete(c.displaced, id)
		return nil
	}

	if c.overwritten == 0 {
		c.example = keyText(s.key)
		c.displaced = map[SampleID]uint64{}
	}
	c.overwritten++
	if !known && len(c.displaced) < recentSamples {
		c.displaced[id] = previous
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
