package rules

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/strandline-db/strandline/server/auth"
)

// teamMetrics has the metrics that each team records. It is safe for concurrent use.
type teamMetrics struct {
	byTeam atomic.Pointer[map[string]map[string]bool]
}

// usedBy returns a metric of any team that occurs in an expression, or "". m may be nil.
func (m *teamMetrics) usedBy(expr string) string {
	if m == nil || m.byTeam.Load() == nil {
		return ""
	}
	isSeparator := func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) && r != '_' && r != ':' }
	for word := range strings.FieldsFuncSeq(expr, isSeparator) {
		for _, recorded := range *m.byTeam.Load() {
			if recorded[word] {
				return word
			}
		}
	}
	return ""
}

// hiddenInput returns a warning if a rule without a scope reads a metric that exists only with auth.TeamLabel, which it
// does not see. ctx must have no scope.
func (g *group) hiddenInput(ctx context.Context, r *rule, access *auth.Access, ts time.Time) []string {
	if access.Scope != nil || access.Reads == nil {
		return nil
	}
	metric := g.teamMetrics.usedBy(r.spec.Query)
	if metric == "" {
		return nil
	}
	check := fmt.Sprintf(`count({%q,%s!=""}) unless count({%[1]q,%[2]s=""})`, metric, auth.TeamLabel)
	ctx, read := g.spec.party().Hold(ctx, g.o.Budget, "rules: "+r.spec.Name, check)
	defer read.Close()
	if v, err := g.o.Query(ctx, check, ts); err != nil || len(v) == 0 { // The next evaluation checks again.
		return nil
	}
	return []string{fmt.Sprintf(`%s exists only as the results of a team, which this rule ignores; to read them, select %[1]s{%s!=""}`, metric, auth.TeamLabel)}
}
