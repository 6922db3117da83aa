package condition

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/prometheus/common/model"
)

// Group is a rule group of the built-in alerts.
type Group int

// The groups.
const (
	LocalGroup  Group = iota // every node evaluates it on its own metrics in memory
	StoredGroup              // one node evaluates it on the stored metrics of all nodes
	NodesGroup               // like StoredGroup, with a short interval
)

// LocalGroupName is the name of the group that every node evaluates, which is the only one that runs on a standby.
const LocalGroupName = "strandline-availability"

// header returns the beginning of the group in a rule file.
func (g Group) header() string {
	switch g {
	case NodesGroup:
		return `# The interval is short so that StrandlineNodeDown can inhibit StrandlineNoLeader within Alertmanager's default group_wait.
- name: strandline-nodes
  interval: 5s
  rules:
`
	case StoredGroup:
		return `# These alerts are about the whole cluster, and read the stored metrics of all nodes.
- name: strandline
  interval: 30s
  rules:
`
	}
	return `# Every node evaluates this group on the last minutes of its own metrics, which it keeps in memory. These
# alerts are therefore also sent without a quorum and without storage.
- name: ` + LocalGroupName + `
  interval: 10s
  query_offset: 0s
  rules:
`
}

// standbyLabel distinguishes the alerts about a standby, whose nodes can have the same labels as those of its primary.
const standbyLabel = "side: standby"

// StandbyRules returns a rule file with one group: the alerts that each node of a standby evaluates on its own metrics.
func StandbyRules() []byte {
	text := []byte("groups:\n" + LocalGroup.header())
	for _, c := range all() {
		if c.spec.Severity == Notice || c.spec.PrimaryOnly {
			continue
		}
		var labels []string
		if c.spec.Scope != PerPair {
			labels = append(labels, standbyLabel)
		}
		text = c.appendRule(text, cmp.Or(c.spec.StandbyExpr, c.alertExpr()), labels...)
	}
	return text
}

// alertExpr returns the expression of the alert.
func (c *Condition) alertExpr() string {
	if c.spec.Expr != "" {
		return c.spec.Expr
	}
	holds := c.active()
	if c.spec.Unless != "" {
		holds += "\nunless " + c.spec.Unless
	}
	dropped := metricLabel
	if c.spec.Scope != PerNode {
		dropped += ", instance, node"
	}
	return fmt.Sprintf("max without (%s) (%s)", dropped, holds)
}

// appendRule appends the alerting rule of the condition to a group in YAML. Each label has the form "name: value".
func (c *Condition) appendRule(text []byte, expr string, labels ...string) []byte {
	text = fmt.Appendf(text, "  - alert: %s\n    expr: >-\n", c.spec.Name)
	for line := range strings.Lines(expr) {
		text = fmt.Appendf(text, "      %s\n", strings.TrimSpace(line))
	}
	if c.spec.Wait > 0 {
		text = fmt.Appendf(text, "    for: %s\n", model.Duration(c.spec.Wait))
	}
	labels = append([]string{"severity: " + string(c.spec.Severity)}, labels...)
	text = fmt.Appendf(text, "    labels: {%s}\n", strings.Join(labels, ", "))
	return fmt.Appendf(text, "    annotations:\n      summary: %q\n      description: %q\n", c.spec.Summary, c.spec.Remedy)
}
