package rules

import (
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
)

func TestConfinedRulesReadAndWriteOnlyTheirSeries(t *testing.T) {
	const file = `groups:
- name: g
  labels: {instance: other}
  rules:
  - {record: total, expr: sum(up)}
  - {record: foreign, expr: 'up{instance="other"}'}
  - {record: relabeled, expr: 'label_replace(up, "instance", "other", "", "")'}
  - alert: Templated
    expr: vector(1)
    labels: {instance: '{{ "other" }}', seen: '{{ query "sum(up)" | first | value }}'}
`
	inBubble(t, func(p *process) {
		groups, err := ParseUntrusted("f.yml", []byte(file), p.engine.Parser(), Defaults{Interval: 10 * time.Second})
		require.NoError(p.t, err)
		Confine(groups, labels.Label{Name: "instance", Value: "mine"})
		p.until(time.Minute, "mine=1", "other=5")
		p.m.Set(groups)
		p.until(3*time.Minute, "mine=1", "other=5")

		for _, name := range []string{"total", "relabeled"} {
			_, values := p.series(name)
			require.NotEmpty(p.t, values, "samples of %s", name)
			require.Subset(p.t, []string{"1"}, values, "values of %s", name)
		}
		_, values := p.series("foreign")
		require.Empty(p.t, values, "samples of a rule that selects other series")
		samples := dump(p.t, p.engine.Queryable())
		require.Contains(p.t, strings.Join(samples, "\n"), `alertname="Templated", alertstate="firing", instance="mine", seen="1"`)
		for _, sample := range samples {
			if !strings.Contains(sample, `__name__="up"`) {
				require.Contains(p.t, sample, `instance="mine"`, "labels of a result")
			}
		}
	})
}

func TestBackfillOfConfinedRule(t *testing.T) {
	withHistory(t, nil, func(h *history, req BackfillRequest) {
		groups := h.parse(copyRule)
		Confine(groups, labels.Label{Name: "job", Value: "1"})
		h.catalog.SetConfigured(groups)
		require.Positive(h.t, h.backfill(req).SamplesWritten)
		for _, sample := range h.recorded(req.Start, req.End) {
			require.Regexp(h.t, `instance="[13]", job="1"`, sample, "only these instances have the job")
		}
	})
}
