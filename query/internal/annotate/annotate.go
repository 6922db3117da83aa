package annotate

import (
	"context"
	"strings"

	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/strandline-db/strandline/query/internal/pushgateway"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// Annotator has the sources of the warnings.
type Annotator struct {
	Reader    model.Reader
	MaxSeries int // per selector; 0: no limit
	Pushed    *pushgateway.Index
	// IncompletePeriod is optional. See query.Engine.WarnAbout.
	IncompletePeriod func() (minT, maxT int64, ok bool)
}

// Warnings returns the warnings for a statement in a scope, which may be nil.
func (a *Annotator) Warnings(ctx context.Context, stmt *parser.EvalStmt, s *scope.Scope) annotations.Annotations {
	warnings := a.subqueryWarnings(ctx, stmt)
	if incomplete := a.incompleteWarning(stmt); incomplete != nil {
		warnings.Add(incomplete)
	}
	if missing := a.pushedWarning(stmt, s); missing != nil {
		warnings.Add(missing)
	}
	return warnings
}

// IsWarning reports whether the text of an annotation is about an incomplete period or a stale push.
func IsWarning(text string) bool {
	return strings.HasSuffix(text, incompleteText) || strings.HasSuffix(text, pushedText)
}
