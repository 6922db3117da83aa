package rules

import (
	"context"
	"fmt"
	"net/url"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// Origin identifies a stored document and its owner. It is immutable.
type Origin struct {
	Kind   string      `json:"kind"`
	Team   string      `json:"team"`
	Tenant string      `json:"tenant,omitempty"` // set if the request that saved it selected a tenant
	ID     string      `json:"id"`
	Owner  *auth.Owner `json:"-"`
}

// key returns the key of the document's record.
func (o *Origin) key() string {
	return documentPrefix + o.Kind + "/" + url.PathEscape(o.Team) + "/" + url.PathEscape(o.Tenant) + "/" + o.ID
}

// owner returns the zero value for an unrestricted group, including one without an Origin.
func (o *Origin) owner() auth.Owner {
	if o == nil || o.Owner == nil {
		return auth.Owner{}
	}
	return *o.Owner
}

// scopeOf returns the scope with which the groups of a document are evaluated now.
func (o *Options) scopeOf(origin *Origin) (*scope.Scope, error) {
	if origin == nil {
		return nil, nil
	}
	return origin.Owner.CurrentScope(o.AuthorScope, errSuspended)
}

// confine applies the scope of ctx to a series that a rule writes. As for ingestion, it adds the missing labels
// that the scope determines, and rejects a series outside the scope.
func confine(ctx context.Context, series *labels.Builder) error {
	s := scope.Of(ctx)
	if s == nil {
		return nil
	}
	s.Fixed().Range(func(l labels.Label) {
		if series.Get(l.Name) == "" {
			series.Set(l.Name, l.Value)
		}
	})
	if ls := series.Labels(); !s.Matches(ls) {
		return fmt.Errorf("%w: %.300s does not match %.300s; keep the labels of the scope in the expression, or add them to the rule's labels", errOutsideScope, ls, s)
	}
	return nil
}

// confineAlert is confine for the labels of an alert. Both of its series must be in the scope.
func confineAlert(ctx context.Context, alert *labels.Builder) error {
	if scope.Of(ctx) == nil {
		return nil
	}
	defer alert.Del(commonmodel.MetricNameLabel)
	if err := confine(ctx, alert.Set(commonmodel.MetricNameLabel, alertsMetric)); err != nil {
		return err
	}
	return confine(ctx, alert.Set(commonmodel.MetricNameLabel, forStateMetric))
}
