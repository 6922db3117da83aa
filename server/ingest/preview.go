package ingest

import (
	"errors"
	"fmt"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/server/internal/relabeler"
)

// maxRelabelInput is the maximum total size of the series of a relabeling dry run, in bytes.
const maxRelabelInput = 64 << 10

// RelabelPreview is the result of a relabeling dry run.
type RelabelPreview struct {
	Rules  int               `json:"rules"` // number of rules
	Series []RelabeledSeries `json:"series"`
}

// RelabeledSeries is what relabeling does to one series. Labels are in PromQL syntax.
type RelabeledSeries struct {
	Input string        `json:"input"`
	Steps []RelabelStep `json:"steps"` // the rules that change or drop the series
	// Result is "stored", "dropped" or "rejected".
	Result string `json:"result"`
	Output string `json:"output,omitempty"` // if it is stored
	Error  string `json:"error,omitempty"`  // if it is rejected
	// CollidesWith is an earlier, different input that has the same output.
	CollidesWith string `json:"collidesWith,omitempty"`
}

// RelabelStep is the effect of one rule.
type RelabelStep struct {
	Rule   int    `json:"rule"` // numbered from 1; 0 stands for the drops
	Action string `json:"action"`
	Output string `json:"output,omitempty"` // empty if the rule drops the series
}

// PreviewRelabeling applies validated rules, and then the drops, to series such as `up{job="node"}`.
func PreviewRelabeling(rules []*relabel.Config, drops Drops, series []string) (*RelabelPreview, error) {
	if len(series) == 0 {
		return nil, errors.New(`specify at least one series, such as up{job="node"}`)
	}
	out, inputs := &RelabelPreview{Rules: len(rules)}, map[string]string{} // by output
	compiled := relabeler.Compile(rules)
	p, size := parser.NewParser(parser.Options{}), 0
	for _, text := range series {
		size += len(text)
		if size > maxRelabelInput {
			return nil, fmt.Errorf("the series are longer than %d bytes in total", maxRelabelInput)
		}
		ls, err := p.ParseMetric(text)
		if name, repeated := ls.HasDuplicateLabelNames(); err == nil && repeated {
			err = fmt.Errorf("label %q is repeated", name)
		}
		ls = ls.WithoutEmpty()
		if err == nil && !ls.Has("__name__") {
			err = errors.New("the metric name is missing")
		}
		if err != nil {
			return nil, fmt.Errorf(`%.200q: %w; expected a series such as up{job="node"}`, text, err)
		}
		s := relabelSeries(compiled, drops, ls)
		if other, ok := inputs[s.Output]; !ok {
			inputs[s.Output] = s.Input
		} else if s.Output != "" && other != s.Input {
			s.CollidesWith = other
		}
		out.Series = append(out.Series, s)
	}
	return out, nil
}

func relabelSeries(rules relabeler.Rules, drops Drops, ls labels.Labels) RelabeledSeries {
	s := RelabeledSeries{Input: ls.String(), Steps: []RelabelStep{}}
	ls, err := rules.Evaluate(ls, func(i int, after labels.Labels) {
		step := RelabelStep{Rule: i + 1, Action: string(rules[i].Action)}
		if !relabeler.IsFilter(rules[i].Config) {
			step.Output = after.String()
		}
		s.Steps = append(s.Steps, step)
	})
	if after := drops.Apply(ls); err == nil && !labels.Equal(after, ls) {
		step := RelabelStep{Action: string(relabel.Drop)}
		ls = after
		if !ls.IsEmpty() {
			step = RelabelStep{Action: string(relabel.LabelDrop), Output: ls.String()}
		}
		s.Steps = append(s.Steps, step)
	}
	switch {
	case err != nil:
		s.Result = "rejected"
		s.Error = err.Error()
	case ls.IsEmpty():
		s.Result = "dropped"
	default:
		s.Result = "stored"
		s.Output = ls.String()
	}
	return s
}
