package importplan

import (
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

func keyWith(pairs ...string) []byte { return model.AppendKey(nil, labels.FromStrings(pairs...)) }

func TestExternalLabelDecision(t *testing.T) {
	for name, c := range map[string]struct {
		evidence
		drop, warn, fail bool
	}{
		"empty destination":               {evidence: evidence{}, warn: true},
		"unreadable destination":          {evidence: evidence{unreadable: true}, warn: true},
		"remote write":                    {evidence: evidence{with: 20}, warn: true},
		"scraping":                        {evidence: evidence{without: 19}, drop: true},
		"remote write, and then scraping": {evidence: evidence{with: 20, without: 20}, drop: true},
		"same configuration":              {evidence: evidence{configured: "a"}, drop: true},
		"another cluster, same addresses": {evidence: evidence{configured: "b", without: 20}},
		"copy of a Strandline server":     {evidence: evidence{fromStrandline: true}, drop: true},
		"replica label":                   {evidence: evidence{isReplicaLabel: true, without: 20}},
		"one common target":               {evidence: evidence{without: 1}, fail: true},
	} {
		c.label = labels.Label{Name: "cluster", Value: "a"}
		c.examples = 20
		d, err := c.decide()
		require.Equal(t, c.fail, err != nil, "%s: error %v", name, err)
		require.Equal(t, c.drop, d.Drop, "%s: the label is dropped", name)
		require.Equal(t, c.warn, d.SplitsScrapes, "%s: the plan has a warning", name)
	}
}

func TestSelectorsMatchTheirSeries(t *testing.T) {
	got := selectorsFor([][]byte{
		keyWith("__name__", "b", "instance", "10.0.0.1", "job", "node", "only_here", "x"),
		keyWith("__name__", "a", "service.name", `say "hi"`),
		keyWith("__name__", "b", "instance", "10.0.0.2", "job", "node"),
	})
	require.Equal(t, []string{
		`{__name__="a","service.name"="say \"hi\""}`,
		`{__name__="b","instance"=~"10\\.0\\.0\\.1|10\\.0\\.0\\.2","job"="node"}`,
	}, got)
}

func TestMergeOfConsecutiveSeriesIsAllowed(t *testing.T) {
	var c mergeCheck
	before, after := keyWith("__name__", "before"), keyWith("__name__", "after")
	require.NoError(t, c.add(before, after, span{0, 100}))
	require.NoError(t, c.add(before, after, span{50, 200}), "the same series again")
	require.NoError(t, c.add(after, after, span{201, 300}), "a series that follows")
	require.ErrorContains(t, c.add(before, after, span{250, 260}), "would be merged")
}

func TestRenamedMetricKeepsItsMetadata(t *testing.T) {
	r := newMetadataRenamer()
	before := []model.Metadata{{Metric: "old", Type: "counter"}, {Metric: "other", Type: "gauge"}}
	require.Equal(t, before, r.complete(before), "no series is renamed yet")
	for range 2 {
		r.addSeries(keyWith("__name__", "old_total"), keyWith("__name__", "new_total"))
	}
	after := model.Metadata{Metric: temporality.DeltaKey("old_total")}
	require.Equal(t, []model.Metadata{after, {Metric: "new", Type: "counter"}, {Metric: temporality.DeltaKey("new_total")}},
		r.complete([]model.Metadata{after}))
	require.Empty(t, r.complete(nil), "each copy is returned once")
}

func TestAlertsOfVMAlertAreReported(t *testing.T) {
	p := New(Options{Bounds: BoundsKeep})
	add := func(metric, label string) []Finding {
		b := &model.Batch{Series: []model.BatchSeries{{Key: keyWith("__name__", metric, label, "a")}}}
		require.NoError(t, p.Add(t.Context(), b, func(*model.Batch) error { return nil }))
		return p.Findings(t.Context())
	}
	require.Empty(t, add("ALERTS_FOR_STATE", "alertname"))
	require.Empty(t, add("notifications_total", "alertgroup"))
	findings := add("ALERTS_FOR_STATE", "alertgroup")
	require.Len(t, findings, 1)
	require.Contains(t, findings[0].Text, "each alerting rule sets alertgroup")
	require.Equal(t, findings, add("up", "job"), "a later series keeps the finding")
}
