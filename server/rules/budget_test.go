package rules

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model/budget"
)

func TestRuleOverBudgetFailsAlone(t *testing.T) {
	const file = `
groups:
- name: g
  rules:
  - {record: large, expr: "max_over_time(up[30d:5s])"}
  - {record: small, expr: count(up)}
  - {alert: Down, expr: up == 0}
`
	inBubble(t, func(p *process) {
		var mu sync.Mutex
		var names []string
		var err error
		p.engine, err = query.New(p.data, &query.Options{Budget: budget.New(budget.Options{Bytes: 1 << 20}), Track: func(q query.ActiveQuery) func() {
			mu.Lock()
			defer mu.Unlock()
			names = append(names, q.Rule)
			return func() {}
		}})
		if err != nil {
			t.Fatal(err)
		}
		p.restart(file)
		p.until(47*time.Second, "a=1")
		_, values := p.series("small")
		p.expect("values of the small rule", values, []string{"1", "1", "1", "1"})
		_, values = p.series("large")
		p.expect("values of the large rule", values, []string{})
		p.expect("failures", p.engine.Failures(query.Execution), 4)
		mu.Lock()
		defer mu.Unlock()
		p.expect("rule names", names, slices.Repeat([]string{"large", "small", "Down"}, 4))
	})
}
