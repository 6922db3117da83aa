package retention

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

func TestDecidePolicy(t *testing.T) {
	slo := keepRule("a", 1000*oneDay)
	recorded := newPolicy(100*oneDay, ruleList(slo), 500)
	short, long := Settings{Retention: 10 * oneDay}, Settings{Retention: 200 * oneDay}
	report := func(s Settings) *Report { return &Report{Settings: s.id()} }
	harmless := func(s Settings) *Report {
		return &Report{Settings: s.id(), Harmless: recorded.with(s).id}
	}
	moreRules := Settings{Rules: ruleList(keepRule("b", -1), slo)}
	for name, c := range map[string]struct {
		own           Settings
		peer          *Report
		large, behind bool
		want          Settings // over the recorded policy
	}{
		"absent":                     {peer: report(Settings{})},
		"longer here":                {own: long, peer: report(short), want: long},
		"longer there":               {own: short, peer: report(long), want: long},
		"longer, proposed there":     {peer: &Report{Proposed: long.id()}, want: long},
		"longer with a member down":  {own: long, want: long},
		"no size limit":              {own: Settings{Bytes: -1}, want: Settings{Bytes: -1}},
		"a rule that keeps more":     {own: moreRules, want: moreRules},
		"a rule that keeps less":     {own: Settings{Rules: ruleList(slo, keepRule("b", oneDay))}, peer: report(Settings{})},
		"downsampling":               {own: Settings{Rules: ruleList(downsampleRule("a", -1, oneDay))}, peer: report(Settings{})},
		"equivalent rules":           {own: Settings{Rules: ruleList(slo, keepRule("b", 0))}, peer: report(Settings{})},
		"forever and no rules":       {own: Settings{Retention: -1, Rules: ruleList()}, peer: report(Settings{}), want: Settings{Retention: -1}},
		"shorter here only":          {own: short, peer: report(Settings{})},
		"shorter there only":         {peer: harmless(short)},
		"smaller size here only":     {own: Settings{Bytes: 1}, peer: report(Settings{})},
		"size limits differ":         {own: Settings{Bytes: 100}, peer: &Report{Settings: policyID{Bytes: 200}, Harmless: recorded.with(Settings{Bytes: 200}).id}, want: Settings{Bytes: 200}},
		"size limit, member down":    {own: Settings{Bytes: 100}},
		"size limits, other rules":   {own: Settings{Bytes: 100}, peer: harmless(Settings{Bytes: 200, Rules: ruleList()})},
		"shorter, member down":       {own: short},
		"shorter, other rules":       {own: short, peer: harmless(Settings{Retention: short.Retention, Rules: ruleList()})},
		"agreed and harmless":        {own: short, peer: harmless(short), want: short},
		"agreed, not harmless there": {own: short, peer: report(short)},
		"agreed and large":           {own: short, peer: harmless(short), large: true},
		"agreed, replicas behind":    {own: short, peer: harmless(short), behind: true},
	} {
		t.Run(name, func(t *testing.T) {
			peers := map[string]*Report{"n2": c.peer}
			d := decidePolicy(&policyInput{agreement: compareSettings(recorded, c.own, peers), peers: peers, change: impact{large: c.large}, behind: c.behind})
			require.Equal(t, recorded.with(c.want).id, d.policy.id)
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
	random := func() Settings {
		s := Settings{Retention: duration(), Rules: ruleList()}
		for range rng.IntN(3) {
			s.Rules = append(s.Rules, model.RetentionRule{Matchers: []*labels.Matcher{matchers[rng.IntN(len(matchers))]}, Keep: duration(), DownsampleAfter: max(0, duration()/2)})
		}
		return s
	}
	for range 3000 {
		p, nodes := defaultPolicy().with(random()), [2]Settings{random(), random()}
		for turn := range 6 {
			next := compareSettings(p, nodes[turn%2], map[string]*Report{"other": {Settings: nodes[1-turn%2].id()}}).extended
			require.True(t, turn < 4 || next.id == p.id, "the record keeps changing: %v", nodes)
			for _, s := range []string{"", "a", "b", "ab", "abc", "c"} {
				key := model.AppendKey(nil, classLabels(s))
				if next.exact(start).Of(key) > p.exact(start).Of(key) || next.DownsamplingAt(start).Of(key) > p.DownsamplingAt(start).Of(key) {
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
	withRule := shard.Cutoffs{{Match: rule.Matchers, T: at(7 * oneDay).T}, at(Default)}
	for name, c := range map[string]struct {
		shards    []shard.Cutoffs
		own       Settings
		retention time.Duration // 0: forever
		rules     []model.RetentionRule
	}{
		"default":                {shards: []shard.Cutoffs{{at(Default)}, {at(Default + 2*time.Hour)}}, retention: Default},
		"default, shorter here":  {shards: []shard.Cutoffs{{at(Default)}}, own: Settings{Retention: oneDay}, retention: Default},
		"forever":                {shards: []shard.Cutoffs{{{T: math.MinInt64}}}},
		"increased yesterday":    {shards: []shard.Cutoffs{{at(Default + oneDay)}}},
		"unknown":                {shards: []shard.Cutoffs{{at(30 * oneDay)}}},
		"as configured":          {shards: []shard.Cutoffs{{at(30 * oneDay)}}, own: Settings{Retention: 30 * oneDay}, retention: 30 * oneDay},
		"leaders differed":       {shards: []shard.Cutoffs{{at(Default)}, {at(5 * year)}}},
		"leaders' rules differ":  {shards: []shard.Cutoffs{{at(Default)}, withRule}},
		"rules without the file": {shards: []shard.Cutoffs{withRule}, retention: Default, rules: ruleList(keepRule("a", -1))},
		"rules with the file":    {shards: []shard.Cutoffs{withRule}, own: Settings{Rules: ruleList(rule)}, retention: Default, rules: ruleList(rule)},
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

func TestPreviewDoesNotClaimThatThisNodeDiffers(t *testing.T) {
	recorded := &Policy{fallback: year}
	a := agreement{extended: recorded, wanted: recorded, differing: []string{"n2", "n3"}}

	want := []string{"These settings take effect only when every node has loaded them, including n2, n3."}
	require.Equal(t, want, a.previewWarnings(Settings{Retention: oneDay}).All())
}
