package annotate

import (
	"context"
	"strings"

	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/strandline-db/strandline/shard/model"
)

// Annotator has the sources of the warnings.
type Annotator struct {
	Reader    model.Reader
	MaxSeries int // per selector; 0: no limit
	// IncompletePeriod is optional. See query.Engine.WarnAbout.
	IncompletePeriod func() (minT, maxT int64, ok bool)
}

// Warnings returns the warnings for a statement.
func (a *Annotator) Warnings(ctx context.Context, stmt *parser.EvalStmt) annotations.Annotations {
	warnings := a.subqueryWarnings(ctx, stmt)
	if incomplete := a.incompleteWarning(stmt); incomplete != nil {
		warnings.Add(incomplete)
	}
	return warnings
}

// IsWarning reports whether the text of an annotation is about an incomplete period.
func IsWarning(text string) bool {
	return strings.HasSuffix(text, incompleteText)
}
