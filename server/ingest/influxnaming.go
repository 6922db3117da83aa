package ingest

import (
	"fmt"
	"strings"
)

// HeaderInfluxNaming is the response header in which the InfluxDB write endpoints report their
// InfluxNaming. It lets a client that parses line protocol itself produce the same series.
const HeaderInfluxNaming = "X-Strandline-Influx-Naming"

// InfluxNaming controls how InfluxDB points are mapped to series. With the zero value, a field becomes the
// metric measurement_field, a field named value becomes the metric measurement, and the bucket and the retention policy
// are ignored.
type InfluxNaming struct {
	BucketLabel bool // add the bucket as the label bucket
	PolicyLabel bool // add the retention policy as the label rp, unless it is the default one
	ValueSuffix bool // name a field called value like any other, as VictoriaMetrics does
	// MergesBuckets lets buckets and retention policies without a label share a series. It does not affect any label.
	MergesBuckets bool
}

// header returns the value of HeaderInfluxNaming.
func (n InfluxNaming) header() string {
	return fmt.Sprintf("bucket-label=%t, policy-label=%t, value-suffix=%t", n.BucketLabel, n.PolicyLabel, n.ValueSuffix)
}

// ParseInfluxNaming parses the value of HeaderInfluxNaming. An empty value means the zero InfluxNaming.
func ParseInfluxNaming(header string) InfluxNaming {
	return InfluxNaming{
		BucketLabel: strings.Contains(header, "bucket-label=true"),
		PolicyLabel: strings.Contains(header, "policy-label=true"),
		ValueSuffix: strings.Contains(header, "value-suffix=true"),
	}
}
