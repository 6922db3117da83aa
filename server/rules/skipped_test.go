package rules

import (
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
)

func TestSkippedScrapesNeitherEndNorCauseAlerts(t *testing.T) {
	for _, targets := range []int{1, 1000} {
		skipped := []labels.Labels{labels.FromStrings("instance", "a")}
		for i := 1; i < targets; i++ {
			skipped = append(skipped, labels.FromStrings("instance", fmt.Sprint("unread-", i)))
		}
		t.Run(fmt.Sprint("targets=", targets), func(t *testing.T) { testSkippedScrapes(t, skipped) })
	}
}

func testSkippedScrapes(t *testing.T, skipped []labels.Labels) {
	inBubble(t, func(p *process) {
		p.until(10*time.Second, "a=0", "b=0", "c=1")
		p.set(`groups: [{name: g, rules: [
			{record: 'all:down', expr: 'count(up{instance="a"} == 0)'},
			{alert: Down, expr: up == 0},
			{alert: Aggregated, expr: 'count(up{instance="a"} == 0)'},
			{alert: Recorded, expr: 'all:down'},
			{alert: Unrelated, expr: 'count(up{instance="b"} == 0)'},
			{alert: Absent, expr: 'absent(up{instance="a"})'},
			{alert: Absent, expr: 'absent(up{instance="c"})'}]}]`)
		p.until(time.Minute, "a=0", "b=0", "c=1")
		p.skipped.Store(&skipped)
		p.until(30*time.Minute, "b=1")
		require.Equal(t, []string{"Absent c", "Aggregated other", "Down a", "Recorded other"}, p.firing())

		p.until(31*time.Minute, "a=1", "b=1")
		p.skipped.Store(&[]labels.Labels{})
		p.until(32*time.Minute, "a=1", "b=1")
		require.Equal(t, []string{"Absent c"}, p.firing())
		require.NotContains(t, p.mu.ends, "Absent a")
	})
}

func TestSkippedScrapesWithholdNoAlertOfOtherTargets(t *testing.T) {
	inBubble(t, func(p *process) {
		p.set(`groups: [{name: g, rules: [
			{record: 'service:up:sum', expr: 'sum(up{instance="b"})'},
			{alert: Recorded, expr: 'service:up:sum == 0'},
			{alert: Any, expr: min(up) < 1}]}]`)
		p.until(time.Minute, "a=1", "b=1")
		p.skipped.Store(&[]labels.Labels{labels.FromStrings("instance", "a")})
		p.until(2*time.Minute, "b=1")
		p.until(130*time.Second, "b=0")
		require.Equal(t, []string{"Any other", "Recorded other"}, p.firing())
	})
}
