package slo

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	prommodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/shard/model/scope"
)

const (
	kindName          = "slos"
	maxDefinitionSize = 8 << 10 // bytes
)

// definition is an SLO in the API. A stored SLO is a document of a rules.Catalog with this JSON, whose ID is the
// percent-encoded name.
type definition struct {
	Target     float64           `json:"target"`
	Window     string            `json:"window,omitempty"`
	Good       string            `json:"good,omitempty"`
	Total      string            `json:"total,omitempty"`
	ErrorRatio string            `json:"error_ratio,omitempty"`
	Labels     map[string]string `json:"labels,omitempty"`
	// Webhook is not part of the stored JSON. A response has only its redacted form.
	Webhook *rules.Webhook `json:"webhook,omitempty"`
}

// splitWebhook returns the JSON of a request without its webhook, and that webhook or nil.
func splitWebhook(body []byte) (text []byte, _ *rules.Webhook, _ error) {
	d, err := decodeDefinition(body)
	if err != nil {
		return nil, nil, err
	}
	requested := d.Webhook
	d.Webhook = nil

	var encoded bytes.Buffer
	encoder := json.NewEncoder(&encoded)
	encoder.SetEscapeHTML(false) // Escaped comparison operators could exceed maxDefinitionSize.
	err = encoder.Encode(d)
	return bytes.TrimSpace(encoded.Bytes()), requested, err
}

// Kind returns the kind of the documents of stored SLOs, for rules.CatalogOptions.Kinds.
func Kind() rules.Kind {
	return rules.Kind{Name: kindName, Conflict: conflict, Groups: func(d *rules.Document, p parser.Parser) (string, []rulefmt.RuleGroup, error) {
		o, err := parseStored(d.Team, d.ID, d.Text, p)
		if err != nil {
			return "", nil, err
		}
		groups, err := o.groups(p)
		return rules.SLOFile, groups, err
	}}
}

var errSuspended = errors.New("this stored SLO is suspended because the configuration file has an SLO with the same name; delete one of them, or rename the configured one")

// conflict implements rules.Kind.Conflict. A configured SLO takes precedence, because a reload cannot depend on stored ones.
func conflict(d *rules.Document, configured []rules.GroupSpec) error {
	stored := objectiveOf(&d.Groups[0]).within(d.SavedAccess())
	if slices.ContainsFunc(configured, func(g rules.GroupSpec) bool {
		return g.File == rules.SLOFile && g.Name == d.Groups[0].Name && len(g.Rules) > 0 && stored.collides(objectiveOf(&g))
	}) {
		return errSuspended
	}
	return nil
}

// objectiveOf returns the name and the labels of the SLO that has generated a group.
func objectiveOf(g *rules.GroupSpec) *Objective {
	return &Objective{Name: g.Rules[0].Labels.Get(labelName), Labels: g.Rules[0].Labels.Map()}
}

func decodeDefinition(text []byte) (d definition, _ error) {
	if len(text) > maxDefinitionSize {
		return d, fmt.Errorf("the SLO is larger than %d bytes", maxDefinitionSize)
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	err := decoder.Decode(&d)
	return d, err
}

// decodeStored returns the SLO of a document, without validating it.
func decodeStored(team, id string, text []byte) (*Objective, error) {
	name, err := url.PathUnescape(id)
	if err != nil {
		return nil, err
	}
	d, err := decodeDefinition(text)
	if err != nil {
		return nil, err
	}
	if _, ok := d.Labels[rules.SLOTeamLabel]; ok {
		return nil, fmt.Errorf("labels: %q is not allowed as a label name in an SLO", rules.SLOTeamLabel)
	}
	if team != "" {
		all := map[string]string{rules.SLOTeamLabel: team}
		maps.Copy(all, d.Labels)
		d.Labels = all
	}
	o := &Objective{Name: name, Target: d.Target, Window: DefaultWindow, Good: d.Good, Total: d.Total, ErrorRatio: d.ErrorRatio, Labels: d.Labels}
	if d.Window != "" {
		window, err := prommodel.ParseDuration(d.Window)
		if err != nil {
			return nil, fmt.Errorf("window: %w", err)
		}
		o.Window = time.Duration(window)
	}
	return o, nil
}

// parseStored returns the SLO of a document, or all of its errors.
func parseStored(team, id string, text []byte, p parser.Parser) (*Objective, error) {
	o, err := decodeStored(team, id, text)
	if err != nil {
		return nil, err
	}
	var problems []string
	for _, f := range o.Validate(p) {
		problems = append(problems, strings.ReplaceAll(f.Key, "-", "_")+": "+f.Err.Error())
	}
	if len(problems) > 0 {
		return nil, errors.New(strings.Join(problems, "; "))
	}
	return o, nil
}

// confined returns the labels of one of the series that the rules of the SLO record with an access.
func (o *Objective) confined(access *auth.Access) (labels.Labels, error) {
	series := labels.NewBuilder(labels.FromMap(o.allLabels())).Set(prommodel.MetricNameLabel, recordLeft)
	err := access.Confine(series)
	return series.Labels(), err
}

// within returns the SLO with the labels that an access adds to the results of its rules.
func (o Objective) within(access *auth.Access) *Objective {
	series, _ := o.confined(access) // checkScope reports the error
	o.Labels = series.Map()
	delete(o.Labels, prommodel.MetricNameLabel)
	delete(o.Labels, labelName)
	return &o
}

// checkScope returns an error if the rules of the SLO could not record its series, or would not find them again.
func (o *Objective) checkScope(access *auth.Access) error {
	series, err := o.confined(access)
	if err != nil {
		return fmt.Errorf("labels: the series of the SLO would be outside your scope %.300s; add labels that match it", access.Scope)
	}
	for name, value := range o.Labels {
		if series.Get(name) != value {
			return fmt.Errorf("labels: %s=%.100q is outside your scope; remove this label", name, value)
		}
	}
	return nil
}

// collides reports whether the rules of one SLO could read the recorded series of the other.
func (o *Objective) collides(other *Objective) bool {
	for name, value := range o.Labels {
		if v, ok := other.Labels[name]; ok && v != value {
			return false
		}
	}
	return o.Name == other.Name && o.Labels[rules.SLOTeamLabel] == other.Labels[rules.SLOTeamLabel]
}

// entry is a configured or stored SLO.
type entry struct {
	*Objective
	document *rules.Document // nil if it is from the configuration file
	access   *auth.Access
	err      error // why its rules are not evaluated
	// restricted means that the viewer cannot read all series that the SLO does, which errors and warnings can name.
	restricted bool
}

// entries returns all SLOs.
func (a *API) entries() (list []entry) {
	operator := &auth.Access{}
	if a.o.Catalog != nil {
		operator, _ = a.o.Catalog.AccessOf(nil) // The operator is never suspended.
	}
	for _, o := range *a.objectives.Load() {
		list = append(list, entry{Objective: &o, access: operator})
	}
	for _, d := range a.documents() {
		o, err := decodeStored(d.Team, d.ID, d.Text)
		if err != nil { // it is listed, so that it can be deleted
			name, _ := url.PathUnescape(d.ID)
			o = &Objective{Name: name, Window: DefaultWindow}
		}
		access, suspended := a.o.Catalog.AccessOf(&d.Origin)
		if suspended != nil {
			access = d.SavedAccess()
		}
		list = append(list, entry{Objective: o.within(access), document: d, access: access, err: errors.Join(d.Err, suspended)})
	}
	return list
}

// visibleEntries returns the SLOs that a request can see. Unless it can read all that an SLO reads, the error
// ratios that this records must be in its scope.
func (a *API) visibleEntries(request context.Context) (list []entry) {
	for _, e := range a.entries() {
		within, v := scope.Of(request), rules.VisibleIfInScope
		if within == nil {
			v = rules.Visible
		} else if e.document != nil {
			v = a.o.Catalog.Visibility(request, &e.document.Origin)
		}
		if v == rules.VisibleIfOwned {
			within = auth.OwnedBy(request)
		}
		e.restricted = v != rules.Visible
		if !e.restricted || e.recordsWithin(within) {
			list = append(list, e)
		}
	}
	return list
}

func (o *Objective) recordsWithin(s *scope.Scope) bool {
	series := labels.NewBuilder(labels.FromMap(o.allLabels()))
	return !slices.ContainsFunc(o.windows(), func(w time.Duration) bool {
		return !s.Matches(series.Set(prommodel.MetricNameLabel, recordErrors+windowName(w)).Labels())
	})
}

func (a *API) documents() []*rules.Document {
	if a.o.Catalog == nil {
		return nil
	}
	return a.o.Catalog.Documents(kindName)
}

// nameIsTaken reports whether an SLO collides with any other than the document that it replaces, which may be nil.
func (a *API) nameIsTaken(o *Objective, replaced *rules.Document) bool {
	return slices.ContainsFunc(a.entries(), func(e entry) bool {
		d := e.document
		return o.collides(e.Objective) && (d == nil || replaced == nil || d.Team != replaced.Team || d.Tenant != replaced.Tenant)
	})
}
