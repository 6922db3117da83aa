package migrate

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/samplediff"
	"github.com/strandline-db/strandline/shard/model"
)

// boundLabel is the label le or quantile of a metric.
type boundLabel struct{ metric, name string }

// boundsFollower is a source that formats the labels le and quantile as the destination does. Strandline scrapes
// le="1" as le="1.0", but VictoriaMetrics and Prometheus 2 do not, so a copy would split their series.
type boundsFollower struct {
	source      samplediff.Source
	destination *client.Client
	spellings   map[boundLabel][]string // at the destination; requested once, so that the copy does not change them
}

// Read implements samplediff.Source.
func (f *boundsFollower) Read(ctx context.Context, minT, maxT int64, emit func(*model.Batch) error) error {
	return f.source.Read(ctx, minT, maxT, func(b *model.Batch) error {
		changed := *b
		changed.Series = slices.Clone(b.Series)
		for i := range changed.Series {
			for _, name := range [...]string{commonmodel.BucketLabel, commonmodel.QuantileLabel} {
				key, err := f.follow(ctx, changed.Series[i].Key, name)
				if err != nil {
					return err
				}
				changed.Series[i].Key = key
			}
		}
		return emit(&changed)
	})
}

// follow changes a label if the destination has the same number only in another format.
func (f *boundsFollower) follow(ctx context.Context, key []byte, name string) ([]byte, error) {
	bound := string(model.KeyValue(key, name))
	if bound == "" {
		return key, nil
	}
	spellings, err := f.lookUp(ctx, boundLabel{string(model.KeyValue(key, commonmodel.MetricNameLabel)), name})
	if err != nil || slices.Contains(spellings, bound) {
		return key, err
	}
	normalized := samplediff.NormalizeBound(bound)
	for _, spelling := range spellings {
		if samplediff.NormalizeBound(spelling) == normalized {
			return model.AppendKey(nil, labels.NewBuilder(model.KeyLabels(key)).Set(name, spelling).Labels()), nil
		}
	}
	return key, nil
}

func (f *boundsFollower) lookUp(ctx context.Context, l boundLabel) ([]string, error) {
	spellings, known := f.spellings[l]
	if known {
		return spellings, nil
	}
	// Some servers limit the time range of a request. The recent series are the ones that the copy must continue.
	now := time.Now()
	form := url.Values{"match[]": {fmt.Sprintf("{__name__=%q}", l.metric)}, "start": {client.FormatTime(now.Add(-7 * 24 * time.Hour))}, "end": {client.FormatTime(now)}}
	if err := f.destination.Get(ctx, "/api/v1/label/"+l.name+"/values", form, &spellings); err != nil {
		return nil, fmt.Errorf("cannot read the values of %s in %s from the destination: %w", l.name, l.metric, err)
	}
	f.spellings[l] = spellings
	return spellings, nil
}
