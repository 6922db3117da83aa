package scrapepage

import (
	"math"

	"github.com/prometheus/prometheus/model/histogram"
)

// maxSchema returns the highest schema whose buckets grow by at least a factor. A bucket of schema n is 2^(2^-n) times
// as wide as the previous one.
func maxSchema(factor float64) int32 {
	if factor <= 1 {
		return histogram.ExponentialSchemaMax
	}
	schema := math.Floor(-math.Log2(math.Log2(factor)))
	return int32(min(max(schema, float64(histogram.ExponentialSchemaMin)), float64(histogram.ExponentialSchemaMax)))
}

// reduce lowers the resolution of a histogram to at most a schema and a number of buckets, where 0 means no limit. It
// reports whether that is possible.
func (d *details) reduce(schema int32, buckets int) (fits bool, err error) {
	if schema < histogram.ExponentialSchemaMax && histogram.IsExponentialSchemaReserved(d.schema()) && d.schema() > schema {
		if err := d.setSchema(schema); err != nil {
			return false, err
		}
	}
	for buckets > 0 && d.buckets() > buckets {
		if !histogram.IsExponentialSchema(d.schema()) || d.schema() == histogram.ExponentialSchemaMin {
			return false, nil
		}
		if err := d.setSchema(d.schema() - 1); err != nil {
			return false, err
		}
	}
	return true, nil
}

func (d *details) schema() int32 {
	if d.h != nil {
		return d.h.Schema
	}
	return d.fh.Schema
}

func (d *details) setSchema(schema int32) error {
	if d.h != nil {
		return d.h.ReduceResolution(schema)
	}
	return d.fh.ReduceResolution(schema)
}

// buckets returns 0 for a float sample.
func (d *details) buckets() int {
	switch {
	case d.h != nil:
		return len(d.h.PositiveBuckets) + len(d.h.NegativeBuckets)
	case d.fh != nil:
		return len(d.fh.PositiveBuckets) + len(d.fh.NegativeBuckets)
	}
	return 0
}

func (d *details) validate() error {
	if d.h != nil {
		return d.h.Validate()
	}
	return d.fh.Validate()
}
