package ruler

import (
	"bytes"
	"encoding/json"
	"fmt"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/valyala/fasthttp"
	"go.yaml.in/yaml/v3"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/rules/internal/document"
	"github.com/strandline-db/strandline/server/rules/internal/storedgroup"
)

// ListedGroup is a group that /api/v1/rules lists to a client, but that is not in its Collection: one of a file, a Kubernetes
// object, an SLO or another team, or a built-in one. Grafana requests each listed group from the ruler API, and shows a 404 as
// a deletion in progress.
type ListedGroup struct {
	Name             string
	Interval, Offset time.Duration
	Limit            int
	// Rules are encoded as JSON like the rules in /api/v1/rules.
	Rules []any
}

// listedRule has the fields of a rule in /api/v1/rules that define it.
type listedRule struct {
	Type          string                  `json:"type"`
	Name          string                  `json:"name"`
	Query         string                  `json:"query"`
	Duration      float64                 `json:"duration"`      // in seconds
	KeepFiringFor float64                 `json:"keepFiringFor"` // in seconds
	Labels        storedgroup.VerbatimMap `json:"labels"`
	Annotations   storedgroup.VerbatimMap `json:"annotations"`
}

// serveListedGroup responds with a group that is not in the collection, or returns document.ErrNotFound.
func (r *Request) serveListedGroup(rc *fasthttp.RequestCtx, s selection) error {
	// mimirtool does not save a group that already exists with the same rules.
	if bytes.HasPrefix(rc.UserAgent(), []byte("mimirtool/")) {
		return document.ErrNotFound
	}

	listed, err := r.FindListed(s.namespace, s.name, true)
	if err != nil {
		return err
	}
	if listed == nil {
		return document.ErrNotFound
	}

	g, err := listed.convert()
	if err != nil {
		return err
	}
	text, err := yaml.Marshal(g)
	if err != nil {
		return err
	}
	sendYAML(rc, append([]byte("# READ-ONLY\n"), text...))
	return nil
}

// checkNotReadOnly returns an error if a selection names a listed group that the ruler API does not manage, and no
// stored one. Grafana offers to edit such a group, which would store a copy that is evaluated in addition.
func (r *Request) checkNotReadOnly(rc *fasthttp.RequestCtx, s selection) error {
	if _, err := r.Groups.Get(s.id()); err == nil {
		return nil
	}

	// Other clients can save a group with the same name as another team's, because the ruler API does not list that one.
	isGrafana := bytes.HasPrefix(rc.UserAgent(), []byte("Grafana/"))
	listed, err := r.FindListed(s.namespace, s.name, isGrafana)
	if err != nil || listed == nil {
		return err
	}
	return &query.Error{Kind: query.Conflict, Err: fmt.Errorf("group %.200q of %.200q is read-only; change its rule file, Kubernetes object or SLO, "+
		"edit it as the team and tenant that own it, or use another namespace", s.name, s.namespace)}
}

// convert returns the group in the format of the ruler API.
func (l *ListedGroup) convert() (*storedgroup.Group, error) {
	text, err := json.Marshal(l.Rules) // The rules from other nodes are still encoded.
	if err != nil {
		return nil, err
	}
	var rules []listedRule
	if err := json.Unmarshal(text, &rules); err != nil {
		return nil, err
	}

	g := &storedgroup.Group{
		Name:        l.Name,
		Interval:    formatSeconds(l.Interval.Seconds()),
		QueryOffset: formatSeconds(l.Offset.Seconds()),
		Limit:       l.Limit,
	}
	for _, r := range rules {
		rule := storedgroup.Rule{
			Expr:          storedgroup.Verbatim(r.Query),
			For:           formatSeconds(r.Duration),
			KeepFiringFor: formatSeconds(r.KeepFiringFor),
			Labels:        r.Labels,
			Annotations:   r.Annotations,
		}
		if r.Type == "alerting" {
			rule.Alert = storedgroup.Verbatim(r.Name)
		} else {
			rule.Record = storedgroup.Verbatim(r.Name)
		}
		g.Rules = append(g.Rules, rule)
	}
	return g, nil
}

// formatSeconds returns a duration as in a rule file, or "" for 0.
func formatSeconds(seconds float64) string {
	if seconds == 0 {
		return ""
	}
	return commonmodel.Duration(time.Duration(seconds * float64(time.Second)).Round(time.Millisecond)).String()
}
