package importplan

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	common "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// BoundFormat selects the format of the labels le and quantile. Scraping stores le="1" as le="1.0", as Prometheus 3
// does, but VictoriaMetrics and Prometheus 2 keep the text of the target.
type BoundFormat string

// The values of the flag --le-format.
const (
	BoundsAuto  BoundFormat = "auto"  // convert a value if the destination has the result for the same metric
	BoundsKeep  BoundFormat = "keep"  // convert nothing
	BoundsFloat BoundFormat = "float" // convert all values
)

// BoundsFollow converts a value to any format in which the destination has the same number for the same metric.
const BoundsFollow BoundFormat = "follow"

// boundConverter applies a BoundFormat.
type boundConverter struct {
	format      BoundFormat
	destination *Destination // nil if it cannot be read
	stored      map[boundScope]storedBounds

	// Sets of metric names.
	converted map[string]bool
	split     map[string]bool // not converted, although the destination has the float format
	undecided map[string]bool // not converted, because the destination does not have the metric
}

// boundScope selects the series of a metric, or only those of one job.
type boundScope struct {
	metric, job string
	byJob       bool
}

// storedBounds are the destination's values of le or quantile in a boundScope.
type storedBounds struct {
	values  []string
	formats map[string]int // the number of values per result of floatFormat
}

func newStoredBounds(values []string) storedBounds {
	formats := map[string]int{}
	for _, text := range values {
		if float, ok := floatFormat(text); ok {
			formats[float]++
		}
	}
	return storedBounds{values: values, formats: formats}
}

func newBoundConverter(format BoundFormat, destination *Destination) *boundConverter {
	return &boundConverter{format: format, destination: destination, stored: map[boundScope]storedBounds{},
		converted: map[string]bool{}, split: map[string]bool{}, undecided: map[string]bool{}}
}

// boundOf returns the label with the bucket bound or the quantile of a series, if it has one.
func boundOf(key []byte) (bound labels.Label, ok bool) {
	name := common.QuantileLabel
	if strings.HasSuffix(string(model.KeyValue(key, metricName)), "_bucket") {
		name = common.BucketLabel
	}
	value := model.KeyValue(key, name)
	return labels.Label{Name: name, Value: string(value)}, value != nil
}

// convert returns the key of a series that has a bound.
func (c *boundConverter) convert(ctx context.Context, key []byte, bound labels.Label) ([]byte, error) {
	float, ok := floatFormat(bound.Value)
	if !ok || float == bound.Value && c.format != BoundsFollow {
		return key, nil
	}
	metric := string(model.KeyValue(key, metricName))
	if c.format != BoundsFloat {
		stored, err := c.relevantValues(ctx, key, bound.Name, float)
		if err != nil {
			return nil, fmt.Errorf("cannot read the values of %s from the destination: %w", bound.Name, err)
		}
		switch {
		case c.format == BoundsFollow:
			return followFormat(key, bound, float, stored), nil
		case len(stored) == 0 && c.format == BoundsAuto:
			c.undecided[metric] = true
			return key, nil
		case !slices.Contains(stored, float):
			return key, nil
		case c.format == BoundsKeep:
			c.split[metric] = true
			return key, nil
		}
	}
	c.converted[metric] = true
	return model.AppendKey(nil, labels.NewBuilder(model.KeyLabels(key)).Set(bound.Name, float).Labels()), nil
}

// followFormat changes a bound if the stored values have its number, which is given in the float format, only in another format.
func followFormat(key []byte, bound labels.Label, float string, stored []string) []byte {
	if slices.Contains(stored, bound.Value) {
		return key
	}
	for _, text := range stored {
		if other, ok := floatFormat(text); ok && other == float {
			return model.AppendKey(nil, labels.NewBuilder(model.KeyLabels(key)).Set(bound.Name, text).Labels())
		}
	}
	return key
}

// floatFormat returns a number as scraping stores it. ok is false if the text is not a number.
func floatFormat(text string) (float string, ok bool) {
	number, err := strconv.ParseFloat(text, 64)
	return labels.FormatOpenMetricsFloat(number), err == nil
}

// relevantValues returns the destination's values of a label in the metric of a series. If they have its number in
// several formats, as when one job is scraped and another is pushed, it prefers the values of the same job.
func (c *boundConverter) relevantValues(ctx context.Context, key []byte, name, float string) ([]string, error) {
	metric := string(model.KeyValue(key, metricName))
	ofMetric, err := c.storedValues(ctx, boundScope{metric: metric}, name)
	if err != nil || ofMetric.formats[float] < 2 {
		return ofMetric.values, err
	}
	job := string(model.KeyValue(key, common.JobLabel))
	ofJob, err := c.storedValues(ctx, boundScope{metric: metric, job: job, byJob: true}, name)
	if ofJob.formats[float] == 0 {
		return ofMetric.values, err
	}
	return ofJob.values, err
}

// storedValues requests the values only once per scope, so that the import's own series do not change the decision.
func (c *boundConverter) storedValues(ctx context.Context, scope boundScope, name string) (storedBounds, error) {
	stored, known := c.stored[scope]
	if known || c.destination == nil {
		return stored, nil
	}
	pairs := []string{metricName, scope.metric}
	if scope.byJob {
		pairs = append(pairs, common.JobLabel, scope.job)
	}
	values, err := c.destination.LabelValues(ctx, selectorOf(labels.FromStrings(pairs...)), name)
	if err == nil {
		c.stored[scope] = newStoredBounds(values)
	}
	return c.stored[scope], err
}
