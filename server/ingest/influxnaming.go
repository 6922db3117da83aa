package ingest

import (
	"fmt"
	"strings"
)

// HeaderInfluxNaming is the response header in which the InfluxDB write endpoints report their
// InfluxNaming. It lets a client that parses line protocol itself produce the same series.
const HeaderInfluxNaming = "X-Strandline-Influx-Naming"

// InfluxNaming controls how InfluxDB points are mapped to series. By default, a field becomes the
// metric measurement_field, a field named value becomes the metric measurement, and the bucket is ignored.
type InfluxNaming struct {
	BucketLabel bool // add the bucket as the label bucket
	ValueSuffix bool // name a field called value like any other, as VictoriaMetrics does
}

// header returns the value of HeaderInfluxNaming.
func (n InfluxNaming) header() string {
	return fmt.Sprintf("bucket-label=%t, value-suffix=%t", n.BucketLabel, n.ValueSuffix)
}

// ParseInfluxNaming parses the value of HeaderInfluxNaming. An empty value means the default naming.
func ParseInfluxNaming(header string) InfluxNaming {
	return InfluxNaming{BucketLabel: strings.Contains(header, "bucket-label=true"), ValueSuffix: strings.Contains(header, "value-suffix=true")}
}
