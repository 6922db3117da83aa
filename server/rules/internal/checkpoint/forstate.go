package checkpoint

import (
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/strandline-db/strandline/server/rules/internal/alertstate"
)

// ReadForState returns the alert of a series of ALERTS_FOR_STATE, or false if that has ended. The state is
// alertstate.Unevaluated, because another rule with the same name can have written it. offset is the group's query offset.
func ReadForState(s storage.Series, offset time.Duration) (_ alertstate.Entry, ok bool, err error) {
	var t int64
	var v float64
	it := s.Iterator(nil)
	for it.Next() == chunkenc.ValFloat {
		t, v = it.At()
		ok = !value.IsStaleNaN(v)
	}
	if err := it.Err(); err != nil || !ok {
		return alertstate.Entry{}, false, err
	}

	alert := alertstate.Alert{
		Labels:   labels.NewBuilder(s.Labels()).Del(commonmodel.MetricNameLabel).Labels(),
		ActiveAt: time.Unix(int64(v), 0).UTC(),
	}
	return alertstate.Entry{Alert: alert, EvaluatedAt: time.UnixMilli(t).Add(offset)}, true, nil
}
