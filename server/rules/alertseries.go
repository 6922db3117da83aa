package rules

import (
	"strings"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
)

// The metrics that alerting rules write, and the label that has the state.
const (
	alertsMetric   = "ALERTS"
	forStateMetric = "ALERTS_FOR_STATE"
	noDataMetric   = "ALERTS_NO_DATA" // one sample for a firing alert whose hold has ended
	stateLabel     = "alertstate"
)

// samples returns the samples of ALERTS and ALERTS_FOR_STATE for the active alerts, and of ALERTS_NO_DATA for those that
// have just ended.
func (r *Alerts) samples(t int64) (out promql.Vector) {
	r.mu.Lock()
	defer r.mu.Unlock()

	for _, e := range r.mu.entries {
		if e.IsActive() {
			out = append(out, r.stateSample(&e.Alert, t), r.forSample(&e.Alert, t))
		} else if e.EndedWithoutData {
			out = append(out, r.sample(noDataMetric, &e.Alert, t, 1))
		}
	}
	return out
}

// sample builds one of the series of an alert; nil: of the rule.
func (r *Alerts) sample(metric string, a *Alert, t int64, v float64) promql.Sample {
	lb := labels.NewBuilder(r.spec.Labels)
	if a != nil {
		r.spec.Labels.Range(func(l labels.Label) {
			if !strings.Contains(l.Value, "{{") { // confineAlert may have removed it
				lb.Del(l.Name)
			}
		})
		a.Labels.Range(func(l labels.Label) { lb.Set(l.Name, l.Value) })
	}
	lb.Set(commonmodel.MetricNameLabel, metric)
	lb.Set(labels.AlertName, r.spec.Name)
	if a != nil && metric == alertsMetric {
		lb.Set(stateLabel, a.State.String())
	}
	return promql.Sample{Metric: lb.Labels(), T: t, F: v}
}

func (r *Alerts) stateSample(a *Alert, t int64) promql.Sample {
	return r.sample(alertsMetric, a, t, 1)
}

func (r *Alerts) forSample(a *Alert, t int64) promql.Sample {
	return r.sample(forStateMetric, a, t, float64(a.ActiveAt.Unix()))
}

// matchers select the ALERTS_FOR_STATE series of the rule, leaving out labels that
// differ by instance.
func (r *Alerts) matchers() ([]*labels.Matcher, error) {
	var ms []*labels.Matcher
	var err error
	r.sample(forStateMetric, nil, 0, 0).Metric.Range(func(l labels.Label) {
		if err != nil || strings.Contains(l.Value, "{{") {
			return
		}
		var m *labels.Matcher
		m, err = labels.NewMatcher(labels.MatchEqual, l.Name, l.Value)
		ms = append(ms, m)
	})
	return ms, err
}
