package shard

import (
	"cmp"
	"fmt"
	"iter"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestCompactionPlans runs the scenarios in testdata/compaction. Blank lines separate the scenarios. Each
// consists of commands, a line "----" and the expected plans, which -rewrite updates. Times are in days, and
// the options are the defaults with a MergeAt of 3.
//
//	hot|warm|cold NAME DAY [days=N] [samples=N] [mib=N] [from=N] [index=N] [object] [quarantined] [outdated] [halve]
//	dedup INDEX DAY [unflushed]   a deduplication of the samples before DAY
//	seal INDEX DAY                a seal of the cold window that contains DAY
//	retention DAYS                the retention for the following plans
//	plan DAY                      lists all compactions that are due at that time
//
// A block's last log index defaults to its position in the scenario, and its first one to the last.
func TestCompactionPlans(t *testing.T) {
	files, err := filepath.Glob("testdata/compaction/*.txt")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			want, err := os.ReadFile(file)
			require.NoError(t, err)
			var results []string
			for scenario := range strings.SplitSeq(string(want), "\n\n") {
				commands, _, _ := strings.Cut(scenario, "----")
				results = append(results, commands+"----\n"+runPlanScenario(t, commands))
			}
			got := strings.Join(results, "\n")
			if *rewrite {
				require.NoError(t, os.WriteFile(file, []byte(got), 0o600))
				return
			}
			require.Equal(t, string(want), got)
		})
	}
}

func runPlanScenario(t *testing.T, commands string) string {
	m := &Manifest{Applied: 100}
	p := &compactionPlanner{opts: &Options{MergeAt: 3}, manifest: m, quarantined: map[string]bool{}, outdated: map[string]bool{}}
	p.opts.EnsureDefaults()
	p.retention = unlimitedRetention
	number := func(s string) float64 {
		n, err := strconv.ParseFloat(s, 64)
		require.NoError(t, err)
		return n
	}
	millis := func(day string) int64 { return int64(math.Round(number(day) * float64(dayMillis))) }
	var out strings.Builder
	for line := range strings.Lines(commands) {
		switch f := strings.Fields(line); f[0] {
		case "#":
		case "hot", "warm", "cold":
			b := BlockRef{Name: f[1], Tier: map[string]Tier{"hot": Hot, "warm": Warm, "cold": Cold}[f[0]],
				MinT: millis(f[2]), MaxT: millis(f[2]) + 1, ToIndex: uint64(len(m.Blocks) + 1)}
			for _, option := range f[3:] {
				setBlockOption(t, p, &b, option)
			}
			b.FromIndex = cmp.Or(b.FromIndex, b.ToIndex)
			m.Blocks = append(m.Blocks, b)
		case "dedup":
			p.lastDedup = Dedup{Index: uint64(number(f[1])), T: millis(f[2]), Label: "replica"}
			if len(f) > 3 {
				require.Equal(t, "unflushed", f[3])
				m.Applied = p.lastDedup.Index - 1
			} else {
				m.Dedups = append(m.Dedups, p.lastDedup)
			}
		case "seal":
			s := Seal{Index: uint64(number(f[1]))}
			s.MinT, s.MaxT = p.opts.windowOf(millis(f[2]), p.opts.ColdWindow)
			m.Seals = append(m.Seals, s)
		case "retention":
			p.retention = time.Duration(millis(f[1])) * time.Millisecond
		case "plan":
			p.cutoff = millis(f[1]) - p.retention.Milliseconds()
			fmt.Fprintf(&out, "day %s: %s\n", f[1], describePlans(p, time.UnixMilli(millis(f[1]))))
		default:
			t.Fatalf("unknown command %q", line)
		}
	}
	return out.String()
}

func setBlockOption(t *testing.T, p *compactionPlanner, b *BlockRef, option string) {
	var err error
	switch name, value, _ := strings.Cut(option, "="); name {
	case "days":
		var days float64
		days, err = strconv.ParseFloat(value, 64)
		b.MaxT = b.MinT + int64(days*float64(dayMillis)) - 1
	case "halve":
		p.halve = append(p.halve, b.Name)
	case "samples":
		b.Samples, err = strconv.ParseInt(value, 10, 64)
	case "mib":
		b.Bytes, err = strconv.ParseInt(value, 10, 64)
		b.Bytes <<= 20
	case "index":
		b.ToIndex, err = strconv.ParseUint(value, 10, 64)
	case "from":
		b.FromIndex, err = strconv.ParseUint(value, 10, 64)
	case "object":
		b.Object = &ObjectRef{}
	case "quarantined":
		p.quarantined[b.Name] = true
	case "outdated":
		p.outdated[b.Name] = true
	default:
		t.Fatalf("unknown block option %q", option)
	}
	require.NoError(t, err)
}

// describePlans lists the candidates in the order in which Maintain considers them. They can overlap,
// because Maintain plans again after each compaction.
func describePlans(p *compactionPlanner, now time.Time) string {
	var plans []string
	add := func(verb string, jobs iter.Seq[compaction]) {
		for job := range jobs {
			var names []string
			for _, b := range job.blocks {
				names = append(names, b.Name)
			}
			plan := fmt.Sprintf("%s %v into %s@%d", verb, names, job.into, job.start/dayMillis)
			if _, starts := p.opts.partsOf(job, p.retention); len(starts) > 1 {
				plan += fmt.Sprintf(" in %d parts", len(starts))
			}
			plans = append(plans, plan)
		}
	}
	add("compact", p.compactions(Cold, now))
	add("compact", p.compactions(Warm, now))
	add("dedup", p.dedups)
	add("compact", p.compactions(Hot, now))
	for b := range p.halvings {
		midpoint, _ := p.opts.Midpoint(&b)
		plans = append(plans, fmt.Sprintf("halve %s at %g", b.Name, float64(midpoint)/float64(dayMillis)))
	}
	if len(plans) == 0 {
		return "nothing"
	}
	return strings.Join(plans, ", ")
}

// TestLargeBlocksWait simulates 100 flushes into one window. Write amplification and the number of blocks
// must stay low.
func TestLargeBlocksWait(t *testing.T) {
	const flushes, size, mergeAt = 100, 30 << 20, 8
	var blocks []BlockRef
	var rewritten int64
	for range flushes {
		blocks = append(blocks, BlockRef{Bytes: size})
		if group := withoutLargeByBytes(blocks); len(group) >= mergeAt {
			var merged BlockRef
			for _, b := range group {
				merged.Bytes += b.Bytes
			}
			blocks, rewritten = append(blocks[:len(blocks)-len(group)], merged), rewritten+merged.Bytes
		}
		if len(blocks) > 2*mergeAt {
			t.Fatalf("%d blocks", len(blocks))
		}
	}
	if times := float64(rewritten) / (flushes * size); times > 3 {
		t.Errorf("the data was rewritten %.1f times", times)
	}
}
