package engine

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

func ruleList(rules ...model.RetentionRule) []model.RetentionRule {
	return append([]model.RetentionRule{}, rules...)
}

func TestDecidePolicy(t *testing.T) {
	type settings = RetentionSettings
	slo := keepRule("a", 1000*oneDay)
	recorded := newPolicy(100*oneDay, ruleList(slo), 500)
	short, long := settings{Retention: 10 * oneDay}, settings{Retention: 200 * oneDay}
	report := func(s settings) *RetentionReport { return &RetentionReport{Settings: s.id()} }
	harmless := func(s settings) *RetentionReport {
		return &RetentionReport{Settings: s.id(), Harmless: recorded.with(s).id}
	}
	since := func(s settings, ago time.Duration) gracePeriod {
		return gracePeriod{recorded.with(s).id, start.Add(-ago).UnixMilli()}
	}
	moreRules := settings{Rules: ruleList(keepRule("b", -1), slo)}
	for name, c := range map[string]struct {
		own          settings
		peer         *RetentionReport
		grace        gracePeriod
		abrupt, full bool
		want         settings // over the recorded policy
		wantGrace    gracePeriod
		pending      bool
	}{
		"absent":                      {peer: report(settings{})},
		"absent on a full disk":       {peer: report(settings{}), full: true},
		"longer here":                 {own: long, peer: report(short), want: long},
		"longer there":                {own: short, peer: report(long), want: long},
		"longer with a member down":   {own: long, want: long},
		"no size limit":               {own: settings{Bytes: -1}, want: settings{Bytes: -1}},
		"a rule that keeps more":      {own: moreRules, want: moreRules},
		"a rule that keeps less":      {own: settings{Rules: ruleList(slo, keepRule("b", oneDay))}, peer: report(settings{})},
		"downsampling":                {own: settings{Rules: ruleList(downsampleRule("a", -1, oneDay))}, peer: report(settings{})},
		"equivalent rules":            {own: settings{Rules: ruleList(slo, keepRule("b", 0))}, peer: report(settings{})},
		"forever and no rules":        {own: settings{Retention: -1, Rules: ruleList()}, peer: report(settings{}), want: settings{Retention: -1}},
		"shorter here only":           {own: short, peer: report(settings{}), full: true},
		"shorter there only":          {peer: harmless(short)},
		"smaller size here only":      {own: settings{Bytes: 1}, peer: report(settings{})},
		"size limits differ":          {own: settings{Bytes: 100}, peer: &RetentionReport{Settings: policyID{Bytes: 200}, Harmless: recorded.with(settings{Bytes: 200}).id}, want: settings{Bytes: 200}},
		"size limit, member down":     {own: settings{Bytes: 100}},
		"size limits, other rules":    {own: settings{Bytes: 100}, peer: harmless(settings{Bytes: 200, Rules: ruleList()})},
		"overdue with a member down":  {own: short, abrupt: true, grace: since(short, 2*notice), wantGrace: since(settings{}, 0), pending: true},
		"shorter, member down":        {own: short},
		"shorter, other rules":        {own: short, peer: harmless(settings{Retention: short.Retention, Rules: ruleList()})},
		"agreed and harmless":         {own: short, peer: harmless(short), want: short},
		"agreed, not examined there":  {own: short, peer: report(short), pending: true},
		"agreed and abrupt":           {own: short, peer: harmless(short), abrupt: true, wantGrace: since(short, 0), pending: true},
		"agreed on a full disk":       {own: short, peer: report(short), abrupt: true, full: true, want: short, wantGrace: since(short, notice)},
		"in the grace period":         {own: short, peer: report(short), grace: since(short, time.Minute), wantGrace: since(short, time.Minute), pending: true},
		"after the grace period":      {own: short, peer: report(short), grace: since(short, notice), want: short, wantGrace: since(short, notice)},
		"down after the grace period": {own: short, grace: since(short, notice), wantGrace: since(short, notice)},
		"reverted here":               {peer: report(short), grace: since(short, notice)},
		"reverted there":              {own: short, peer: report(settings{}), grace: since(short, notice)},
		"grace period in the future":  {own: short, peer: report(short), grace: since(short, -year), wantGrace: since(short, 0), pending: true},
		"old backup on a full disk":   {peer: report(settings{}), abrupt: true, full: true, wantGrace: since(settings{}, 0), pending: true},
	} {
		t.Run(name, func(t *testing.T) {
			d := decidePolicy(&policyInput{recorded: recorded, grace: c.grace, own: c.own, peers: map[string]*RetentionReport{"n2": c.peer},
				now: start, full: c.full, abrupt: func(_, _ *retentionPolicy) bool { return c.abrupt }})
			require.Equal(t, recorded.with(c.want).id, d.policy.id)
			require.Equal(t, c.wantGrace, d.grace)
			require.Equal(t, c.pending, d.pending != nil)
		})
	}
}

// TestDisagreementOnlyKeepsMore lets two nodes with random different settings take turns. No step may keep
// less of any series, and the record must stop changing.
func TestDisagreementOnlyKeepsMore(t *testing.T) {
	rng := rand.New(rand.NewPCG(40, 0))
	duration := func() time.Duration { return []time.Duration{0, -1, oneDay, 2 * oneDay, 3 * oneDay}[rng.IntN(5)] }
	var matchers []*labels.Matcher
	for _, value := range []string{"a", "b", "a|b", "a.*", "ab.*", ".+", ""} {
		for typ := labels.MatchEqual; typ <= labels.MatchNotRegexp; typ++ {
			matchers = append(matchers, labels.MustNewMatcher(typ, "s", value))
		}
	}
	random := func() RetentionSettings {
		s := RetentionSettings{Retention: duration(), Rules: ruleList()}
		for range rng.IntN(3) {
			s.Rules = append(s.Rules, model.RetentionRule{Matchers: []*labels.Matcher{matchers[rng.IntN(len(matchers))]}, Keep: duration(), DownsampleAfter: max(0, duration()/2)})
		}
		return s
	}
	for range 3000 {
		p, nodes := defaultPolicy().with(random()), [2]RetentionSettings{random(), random()}
		for turn := range 6 {
			next := compareSettings(p, nodes[turn%2], map[string]*RetentionReport{"other": {Settings: nodes[1-turn%2].id()}}).extended
			require.True(t, turn < 4 || next.id == p.id, "the record keeps changing: %v", nodes)
			for _, s := range []string{"", "a", "b", "ab", "abc", "c"} {
				key := model.AppendKey(nil, classLabels(s))
				if next.exact(start).Of(key) > p.exact(start).Of(key) || next.downsamplingAt(start).Of(key) > p.downsamplingAt(start).Of(key) {
					t.Fatalf("series %q: %+v keeps less than %+v", s, next.rules, p.rules)
				}
			}
			p = next
		}
	}
}

func TestInferPolicy(t *testing.T) {
	at := func(age time.Duration) shard.Cutoff { return shard.Cutoff{T: start.Add(-age).UnixMilli()} }
	rule := downsampleRule("a", 7*oneDay, oneDay)
	withRule := shard.Cutoffs{{Match: rule.Matchers, T: at(7 * oneDay).T}, at(defaultRetention)}
	for name, c := range map[string]struct {
		shards    []shard.Cutoffs
		own       RetentionSettings
		retention time.Duration // 0: forever
		rules     []model.RetentionRule
	}{
		"default":                {shards: []shard.Cutoffs{{at(defaultRetention)}, {at(defaultRetention + 2*time.Hour)}}, retention: defaultRetention},
		"default, shorter here":  {shards: []shard.Cutoffs{{at(defaultRetention)}}, own: RetentionSettings{Retention: oneDay}, retention: defaultRetention},
		"forever":                {shards: []shard.Cutoffs{{{T: math.MinInt64}}}},
		"increased yesterday":    {shards: []shard.Cutoffs{{at(defaultRetention + oneDay)}}},
		"unknown":                {shards: []shard.Cutoffs{{at(30 * oneDay)}}},
		"as configured":          {shards: []shard.Cutoffs{{at(30 * oneDay)}}, own: RetentionSettings{Retention: 30 * oneDay}, retention: 30 * oneDay},
		"leaders differed":       {shards: []shard.Cutoffs{{at(defaultRetention)}, {at(5 * year)}}},
		"leaders' rules differ":  {shards: []shard.Cutoffs{{at(defaultRetention)}, withRule}},
		"rules without the file": {shards: []shard.Cutoffs{withRule}, retention: defaultRetention, rules: ruleList(keepRule("a", -1))},
		"rules with the file":    {shards: []shard.Cutoffs{withRule}, own: RetentionSettings{Rules: ruleList(rule)}, retention: defaultRetention, rules: ruleList(rule)},
	} {
		require.Equal(t, newPolicy(cmp.Or(c.retention, -1), c.rules, -1).id, inferPolicy(c.shards, true, c.own, start, start).id, name)
	}
}

func FuzzDecodePolicy(f *testing.F) {
	f.Add(fmt.Appendf(nil, `{"retention":%d,"rules":[{"match":[["s","=~","a|b"]],"keep":-1,"downsampleAfter":5}],"bytes":-1}`, oneDay))
	f.Add([]byte(`{"rules":[{"match":null}]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		p := decodePolicy(data)
		if p == nil {
			return
		}
		encoded, err := encodePolicy(p)
		require.NoError(t, err)
		require.Equal(t, p.id, decodePolicy(encoded).id)
	})
}
