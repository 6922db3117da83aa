package plan

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/promql/parser"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query/internal/syntax"
)

var rewrite = flag.Bool("rewrite", false, "update the plans in testdata")

// TestPlans checks the files in testdata. Their paragraphs are comments that start with #, or cases. A case has a line with
// settings, a colon and a query, followed by the indented plan.
func TestPlans(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			want, err := os.ReadFile(file)
			require.NoError(t, err)
			paragraphs := strings.Split(strings.TrimSpace(string(want)), "\n\n")
			for i, paragraph := range paragraphs {
				if line, _, _ := strings.Cut(paragraph, "\n"); !strings.HasPrefix(line, "#") {
					paragraphs[i] = strings.Join(append([]string{line}, describeCase(t, line)...), "\n  ")
				}
			}
			got := strings.Join(paragraphs, "\n\n") + "\n"
			if *rewrite {
				require.NoError(t, os.WriteFile(file, []byte(got), 0o644))
				return
			}
			require.Equal(t, string(want), got, "if the change is intended, run the test with -rewrite")
		})
	}
}

// describeCase returns the lines of the plan for the first line of a case.
func describeCase(t *testing.T, line string) []string {
	words, text, _ := strings.Cut(line, ": ")
	req := syntax.Request{Text: text, Start: time.Unix(3600, 0), End: time.Unix(3600, 0), Lookback: 5 * time.Minute, SubqueryStep: time.Minute}
	var settings Settings
	flags := map[string]*bool{
		"instant": new(bool), "cache": &settings.Cache, "cluster": &settings.PushDown, "repeated": &settings.Repeated, "operand": &settings.Operand,
		"external": &settings.ExternalStorage, "step-stats": &settings.StepStats, "delayed-names": &settings.DelayedNameRemoval,
	}
	for word := range strings.FieldsSeq(words) {
		if step, isStep := strings.CutPrefix(word, "step="); isStep {
			var err error
			req.Step, err = time.ParseDuration(step)
			require.NoError(t, err)
			req.End = req.Start.Add(10 * req.Step)
			continue
		}
		require.Contains(t, flags, word)
		*flags[word] = true
	}
	statements := syntax.NewParser(syntax.Bounded(parser.Options{EnableExperimentalFunctions: true, EnableBinopFillModifiers: true}), 0)
	stmt, err := statements.Parse(t.Context(), req)
	require.NoError(t, err, line)

	before := stmt.Expr.String()
	p := New(t.Context(), stmt, settings, statements)
	lines := describeCaching(p.Caching)
	for _, f := range p.Fragments {
		lines = append(lines, describeFragment(p, f))
		for _, j := range f.Joins {
			lines = append(lines, "  small side: "+strings.TrimSpace(j.Text))
		}
		for _, other := range p.Instead(t.Context(), f, len(p.Fragments), statements) {
			lines = append(lines, "  if it fails, "+describeFragment(p, other))
		}
	}
	for _, d := range p.Declined {
		lines = append(lines, fmt.Sprintf("do not push down %s: %s", d.Expr.Op, d.Reason))
	}
	require.Equal(t, before, stmt.Expr.String(), "planning has modified the statement")
	return append(lines, describeLocal(p.Local)...)
}

func describeCaching(c *Caching) []string {
	switch {
	case c == nil:
		return nil
	case c.Reason != "":
		return []string{"do not cache: " + c.Reason}
	}
	w := c.Window
	line := fmt.Sprintf("cache: each step reads %v back and %v ahead", time.Duration(w.Back)*time.Millisecond, time.Duration(w.Ahead)*time.Millisecond)
	if w.Folded {
		line += ", and depends on the order of groups"
	} else if w.Ordered {
		line += ", and depends on the order of groups in a tie"
	}
	if len(c.CounterMetrics) > 0 {
		line += fmt.Sprintf(", and on the temporality of %q", c.CounterMetrics)
	}
	return []string{line}
}

func describeFragment(p *Plan, f *Fragment) string {
	req := p.Request(f)
	line := fmt.Sprintf("push down as %s: %s", f.Marker.Value, &req)
	if req.Once {
		line += ", at one step"
	}
	if req.SkipBuckets {
		line += ", without buckets"
	}
	return line
}

func describeLocal(local Local) []string {
	if local.Fallback != "" {
		return []string{fmt.Sprintf("prometheus: %s: %s", local.Expr, local.Fallback)}
	}
	lines := []string{"columnar: " + local.Expr.String()}
	parser.Inspect(local.Expr, func(n parser.Node, _ []parser.Node) error {
		if expr, ok := n.(parser.Expr); ok && local.Fallbacks[expr] != "" {
			lines = append(lines, fmt.Sprintf("  prometheus: %s: %s", expr, local.Fallbacks[expr]))
		}
		return nil
	})
	return lines
}
