package rules

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/valyala/fasthttp"
	"golang.org/x/sync/singleflight"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/rules/internal/alertstate"
	"github.com/strandline-db/strandline/server/webhook"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// API answers /api/v1/rules, /api/v1/alerts and /api/v1/alertmanagers as Prometheus
// does. It is safe for concurrent use.
type API struct {
	// DroppedAlertmanagers, if set before the first request, returns the URLs of the Alertmanagers that were
	// discovered but dropped by relabeling.
	DroppedAlertmanagers func() []string
	// NotEvaluated, if set before the first request, replaces the warning that another node evaluates the rules.
	NotEvaluated string

	m      *Manager
	parser parser.Parser
	// receivers returns the URLs of the active Alertmanagers.
	receivers func() []string
	// responses lets equal concurrent requests share their work. Encoding thousands of alerts is expensive, and
	// many clients can poll them.
	responses singleflight.Group
	forwarded singleflight.Group // the same for the responses of the leader
	encoding  jsonv2.Options
}

// NewAPI returns an API over m.
func NewAPI(m *Manager, p parser.Parser, receivers func() []string) *API {
	return &API{m: m, parser: p, receivers: receivers, encoding: encodingOptions()}
}

func (a *API) serveRules(rc *fasthttp.RequestCtx) {
	if !a.forward(rc, callListRules) {
		a.listRules(rc)
	}
}

func (a *API) serveAlerts(rc *fasthttp.RequestCtx) {
	if !a.forward(rc, callListAlerts) {
		a.listAlerts(rc)
	}
}

func (a *API) serveAlertmanagers(rc *fasthttp.RequestCtx) {
	a.respond(rc, false, func(context.Context, *fasthttp.Args) (any, []string, error) { return a.alertmanagers(), nil, nil })
}

func (a *API) listRules(rc *fasthttp.RequestCtx) { a.respond(rc, collectsAlerts(rc), a.rules) }

func (a *API) listAlerts(rc *fasthttp.RequestCtx) { a.respond(rc, collectsAlerts(rc), a.alerts) }

// collectsAlerts reports whether a request needs the individual alerts. With a scope, they determine what is visible.
func collectsAlerts(rc *fasthttp.RequestCtx) bool {
	return !rc.QueryArgs().GetBool("exclude_alerts") || scope.Of(rc) != nil
}

// respond sends the result of build in the envelope of the Prometheus API.
func (a *API) respond(rc *fasthttp.RequestCtx, listsAlerts bool, build func(context.Context, *fasthttp.Args) (data any, warnings []string, err error)) {
	key := fmt.Sprintf("%q %q %s", rc.Path(), rc.URI().QueryString(), ViewerKey(rc))
	body, err := a.share(key, func() (any, error) {
		if listsAlerts { // The server charges the response only when it is complete.
			read, size := budget.Of(api.Context(context.Background(), rc)), a.m.alertBytes()
			if err := read.Reserve(size); err != nil {
				return nil, readError{err}
			}
			defer read.Release(size)
		}
		data, warnings, err := build(rc, rc.QueryArgs())
		if err != nil {
			return nil, err
		}
		return jsonv2.Marshal(&successJSON{Data: data, Status: "success", Warnings: warnings}, a.encoding)
	})
	switch failed, isRead := err.(readError); {
	case isRead:
		api.Fail(rc, failed.error)
	case body == nil: // unlike the nil slice from jsonv2.Marshal
		httpjson.Error(rc, fasthttp.StatusBadRequest, "bad_data", err.Error())
	case err != nil:
		httpjson.Error(rc, fasthttp.StatusInternalServerError, "internal", "failed to encode the response")
	default:
		rc.SetContentType("application/json")
		rc.Response.SetBodyRaw(body.([]byte))
	}
}

// readError is the failure of one request's read, such as its eviction.
type readError struct{ error }

// share returns the result of build, or that of a concurrent call with the same key. It does not share a
// readError, because the server restarts only the request whose read has failed.
func (a *API) share(key string, build func() (any, error)) (any, error) {
	for {
		own := false
		body, err, _ := a.responses.Do(key, func() (any, error) { own = true; return build() })
		if _, isRead := err.(readError); own || !isRead {
			return body, err
		}
	}
}

// alertJSON and those below are Prometheus' JSON.
type alertJSON struct {
	Labels          labels.Labels `json:"labels"`
	Annotations     labels.Labels `json:"annotations"`
	State           string        `json:"state"`
	ActiveAt        time.Time     `json:"activeAt"`
	KeepFiringSince time.Time     `json:"keepFiringSince,omitzero"`
	Value           string        `json:"value"`
	// HeldSince is set while missing samples keep the alert in its state. HeldBy has the labels of their sender, or "Strandline".
	HeldSince time.Time `json:"heldSince,omitzero"`
	HeldBy    string    `json:"heldBy,omitempty"`
	// SilentSince is the last sample before the missing ones, and HeldUntil the latest end of the hold. Each can be unknown.
	SilentSince time.Time `json:"silentSince,omitzero"`
	HeldUntil   time.Time `json:"heldUntil,omitzero"`
	// CannotSilence is set for a client with a scope that can see the alert, but does not own it.
	CannotSilence bool `json:"cannotSilence,omitempty"`
}

type activeAlertsJSON struct {
	Alerts []alertJSON `json:"alerts"`
	// Excluded is set with exclude_alerts, and counts the alerts instead.
	Excluded *alertCounts `json:"excluded,omitempty"`
}

// alertCounts has the number of active alerts in each state.
type alertCounts struct {
	Firing  int `json:"firing"`
	Pending int `json:"pending"`
}

// add adds the alerts of a report, both the listed and the excluded ones.
func (c *alertCounts) add(r *groupReport) {
	c.Firing += r.Excluded.Firing
	c.Pending += r.Excluded.Pending
	for i := range r.Alerts {
		if r.Alerts[i].State == Firing.String() {
			c.Firing++
		} else {
			c.Pending++
		}
	}
}

type alertmanagerJSON struct {
	URL string `json:"url"`
}

type alertmanagersJSON struct {
	Active  []alertmanagerJSON `json:"activeAlertmanagers"`
	Dropped []alertmanagerJSON `json:"droppedAlertmanagers"`
}

type ruleGroupsJSON struct {
	Groups    []groupJSON `json:"groups"`
	NextToken string      `json:"groupNextToken,omitempty"`
}

type groupJSON struct {
	Name           string    `json:"name"`
	File           string    `json:"file"`
	Rules          ruleList  `json:"rules"`
	Interval       float64   `json:"interval"`
	Limit          int       `json:"limit"`
	EvaluationTime float64   `json:"evaluationTime"`
	LastEvaluation time.Time `json:"lastEvaluation"`
	Stored         *Origin   `json:"stored,omitempty"`
	// InputWait is how long each evaluation currently waits for late samples, in seconds.
	InputWait float64 `json:"inputWait,omitempty"`
	// RepairFrom is the time of the first result that awaits its repair.
	RepairFrom time.Time `json:"repairFrom,omitzero"`
}

// spec returns the fields of the group that identify it.
func (g *groupJSON) spec() *GroupSpec {
	return &GroupSpec{Name: g.Name, File: g.File, Origin: g.Stored}
}

type ruleList []any

// ElementTypes lists the types in a ruleList, for the OpenAPI document.
func (ruleList) ElementTypes() []any { return []any{alertingJSON{}, recordingJSON{}} }

type alertingJSON struct {
	State          string        `json:"state"`
	Name           string        `json:"name"`
	Query          string        `json:"query"`
	Duration       float64       `json:"duration"`
	KeepFiringFor  float64       `json:"keepFiringFor"`
	Labels         labels.Labels `json:"labels"`
	Annotations    labels.Labels `json:"annotations"`
	Alerts         []alertJSON   `json:"alerts"`
	Webhook        *webhookJSON  `json:"webhook,omitempty"`
	Health         Health        `json:"health"`
	LastError      string        `json:"lastError,omitempty"`
	Warnings       []string      `json:"warnings,omitempty"`
	Infos          []string      `json:"infos,omitempty"`
	EvaluationTime float64       `json:"evaluationTime"`
	LastEvaluation time.Time     `json:"lastEvaluation"`
	Type           string        `json:"type"`
}

// webhookJSON is the state of a rule's webhook. It is an extension, and is empty if the request cannot see the rule's errors.
type webhookJSON struct {
	Target    string `json:"target,omitempty"` // scheme, host and port
	Queued    int    `json:"queuedMessages,omitempty"`
	LastError string `json:"lastError,omitempty"` // why the oldest message has not been delivered
}

type recordingJSON struct {
	Name           string        `json:"name"`
	Query          string        `json:"query"`
	Labels         labels.Labels `json:"labels"`
	Health         Health        `json:"health"`
	LastError      string        `json:"lastError,omitempty"`
	Warnings       []string      `json:"warnings,omitempty"`
	Infos          []string      `json:"infos,omitempty"`
	EvaluationTime float64       `json:"evaluationTime"`
	LastEvaluation time.Time     `json:"lastEvaluation"`
	Type           string        `json:"type"`
}

// appendJSON appends the active alerts, sorted by labels.
func (r *Alerts) appendJSON(list []alertJSON) []alertJSON {
	r.mu.Lock()
	defer r.mu.Unlock()

	active := r.sortedLocked((*alertstate.Entry).IsActive)
	list = slices.Grow(list, len(active))
	for _, e := range active {
		j := alertJSON{Labels: e.Labels, Annotations: e.Annotations, State: e.State.String(), ActiveAt: e.ActiveAt,
			KeepFiringSince: e.KeepFiringSince, Value: strconv.FormatFloat(e.Value, 'e', -1, 64), HeldBy: e.HeldBy}
		if e.HeldBy != "" {
			j.HeldSince = e.UnknownSince
			j.SilentSince = e.SilentSince
			j.HeldUntil = e.HeldUntil
		}
		list = append(list, j)
	}
	return list
}

// countInto adds the active alerts to c.
func (r *Alerts) countInto(c *alertCounts) {
	r.mu.Lock()
	defer r.mu.Unlock()

	for _, e := range r.mu.entries {
		switch e.State {
		case Firing:
			c.Firing++
		case Pending:
			c.Pending++
		}
	}
}

func (a *API) alerts(request context.Context, args *fasthttp.Args) (any, []string, error) {
	excludes, err := excludesAlerts(args)
	if err != nil {
		return nil, nil, err
	}

	// Only their labels show which alerts a scope can see.
	f := &filter{bare: excludes && scope.Of(request) == nil}
	reports, warnings := a.reports(pathAlerts, f, "exclude_alerts="+strconv.FormatBool(f.bare))
	reports, warnings = a.restrict(request, reports, warnings)

	var counts alertCounts
	for i := range reports {
		counts.add(&reports[i])
	}
	if excludes {
		return activeAlertsJSON{Alerts: []alertJSON{}, Excluded: &counts}, warnings, nil
	}

	list := make([]alertJSON, 0, counts.Firing+counts.Pending)
	for _, r := range reports {
		list = append(list, r.Alerts...)
	}
	return activeAlertsJSON{Alerts: list}, warnings, nil
}

// AlertLabels returns the labels of the pending and firing alerts of all reachable nodes.
func (a *API) AlertLabels() (list []labels.Labels) {
	reports, _ := a.reports(pathAlerts, &filter{}, "")
	for _, r := range reports {
		for _, alert := range r.Alerts {
			list = append(list, alert.Labels)
		}
	}
	return list
}

func (a *API) alertmanagers() any {
	list := func(urls func() []string) []alertmanagerJSON {
		out := []alertmanagerJSON{}
		if urls != nil {
			for _, u := range urls() {
				out = append(out, alertmanagerJSON{u})
			}
		}
		return out
	}
	return alertmanagersJSON{list(a.receivers), list(a.DroppedAlertmanagers)}
}

// filter is what a request for rules wants.
type filter struct {
	alerting, recording, bare bool
	names, groups, files      []string
	selectors                 [][]*labels.Matcher
	limit                     int // of groups; 0: none
	token                     string
	backlogs                  map[string]webhook.Backlog // nil until a rule has a webhook
}

func (a *API) filterOf(args *fasthttp.Args) (f filter, err error) {
	bad := func(name string, err error) error { return fmt.Errorf("invalid parameter %q: %w", name, err) }
	typ := strings.ToLower(string(args.Peek("type")))
	if typ != "" && typ != "alert" && typ != "record" {
		return f, bad("type", fmt.Errorf("not supported value %q", typ))
	}

	f.alerting = typ != "record"
	f.recording = typ != "alert"
	if f.bare, err = excludesAlerts(args); err != nil {
		return f, err
	}

	f.names = many(args, "rule_name[]")
	f.groups = many(args, "rule_group[]")
	f.files = many(args, "file[]")
	if f.selectors, err = a.selectors(many(args, "match[]")); err != nil {
		return f, err
	}

	f.token = string(args.Peek("group_next_token"))
	limit := string(args.Peek("group_limit"))
	if f.token != "" && limit == "" {
		return f, bad("group_next_token", errors.New("group_limit needs to be present in order to paginate over the groups"))
	}
	if limit != "" {
		n, err := strconv.ParseInt(limit, 10, 32)
		if err != nil {
			return f, bad("group_limit", fmt.Errorf("group_limit needs to be a valid number: %w", err))
		}
		if n <= 0 {
			return f, bad("group_limit", errors.New("group_limit needs to be greater than 0"))
		}
		f.limit = int(n)
	}
	return f, nil
}

// excludesAlerts returns the parameter exclude_alerts.
func excludesAlerts(args *fasthttp.Args) (bool, error) {
	s := strings.ToLower(string(args.Peek("exclude_alerts")))
	if s == "" {
		return false, nil
	}

	excludes, err := strconv.ParseBool(s)
	if err != nil {
		return false, fmt.Errorf("invalid parameter %q: error converting exclude_alerts: %w", "exclude_alerts", err)
	}
	return excludes, nil
}

func many(args *fasthttp.Args, name string) []string {
	var list []string
	for _, v := range args.PeekMulti(name) {
		list = append(list, string(v))
	}
	return list
}

func (a *API) selectors(texts []string) ([][]*labels.Matcher, error) {
	sets, err := a.parser.ParseMetricSelectors(texts)
	if err != nil {
		return nil, err
	}
	for _, set := range sets {
		if !slices.ContainsFunc(set, func(m *labels.Matcher) bool { return m != nil && !m.Matches("") }) {
			return nil, errors.New("match[] must contain at least one non-empty matcher")
		}
	}
	return sets, nil
}

func (a *API) rules(request context.Context, args *fasthttp.Args) (any, []string, error) {
	f, err := a.filterOf(args)
	if err != nil {
		return nil, nil, err
	}
	out := ruleGroupsJSON{Groups: []groupJSON{}}
	found := f.limit == 0 || f.token == ""
	stripAlerts := scope.Of(request) != nil && f.bare
	if stripAlerts { // they determine which rules are visible, and their state
		f.bare = false
		withAlerts := new(fasthttp.Args) // a restart of the request needs the original
		args.CopyTo(withAlerts)
		args = withAlerts
		args.Del("exclude_alerts")
	}
	reports, warnings := a.reports(pathRules, &f, args.String())
	reports, warnings = a.restrict(request, reports, warnings)
	for _, r := range reports {
		token := pageToken(&r.Group)
		if found = found || token == f.token; !found || len(r.Group.Rules) == 0 {
			continue
		}
		if f.limit > 0 && len(out.Groups) == f.limit {
			out.NextToken = token
			break
		}
		for i, rule := range r.Group.Rules {
			if j, ok := rule.(alertingJSON); ok && stripAlerts {
				j.Alerts = nil
				r.Group.Rules[i] = j
			}
		}
		if origin := a.m.originOf(r.Group.spec().Key()); origin != nil {
			r.Group.Stored = origin.Listed()
		}
		out.Groups = append(out.Groups, r.Group)
	}
	if !found {
		return nil, nil, fmt.Errorf("invalid parameter %q: invalid group_next_token '%v'. were rule groups changed?", "group_next_token", f.token)
	}
	return out, warnings, nil
}

func wants(list []string, name string) bool { return len(list) == 0 || slices.Contains(list, name) }

func pageToken(g *groupJSON) string {
	h := sha256.Sum256([]byte(g.spec().Key()))
	return hex.EncodeToString(h[:])
}

// group describes a group. problem is why it is not evaluated, or nil.
func (f *filter) group(g *group, problem error) groupJSON {
	took, at := g.timing()
	j := groupJSON{Name: g.spec.Name, File: g.spec.File, Interval: g.spec.Interval.Seconds(), Limit: g.spec.Limit,
		Rules: ruleList{}, EvaluationTime: took.Seconds(), LastEvaluation: at, Stored: g.spec.Origin,
		InputWait: g.inputWait().Round(100 * time.Millisecond).Seconds(), RepairFrom: g.repairFrom()}
	for _, r := range g.rules {
		if !wants(f.names, r.spec.Name) || !f.matches(r.spec.Labels) {
			continue
		}
		o := r.outcome()
		if problem != nil {
			o = outcome{health: HealthBad, err: problem, at: o.at}
		}
		if r.alerts != nil && f.alerting {
			rule := f.alertingRule(r, o, problem != nil)
			rule.Webhook = f.webhookOf(g, r)
			j.Rules = append(j.Rules, rule)
		}
		if r.alerts == nil && f.recording {
			j.Rules = append(j.Rules, recordingJSON{Name: r.spec.Name, Query: r.spec.Query, Labels: r.spec.Labels, Health: o.health,
				LastError: text(o.err), Warnings: o.warnings, Infos: o.infos, EvaluationTime: o.took.Seconds(), LastEvaluation: o.at, Type: "recording"})
		}
	}
	return j
}

func (f *filter) alertingRule(r *rule, o outcome, suspended bool) alertingJSON {
	j := alertingJSON{State: r.state().String(), Name: r.spec.Name, Query: r.spec.Query, Duration: r.spec.For.Seconds(),
		KeepFiringFor: r.spec.KeepFiringFor.Seconds(), Labels: r.spec.Labels, Annotations: r.spec.Annotations, Health: o.health,
		LastError: text(o.err), Warnings: o.warnings, Infos: o.infos, EvaluationTime: o.took.Seconds(), LastEvaluation: o.at, Type: "alerting"}
	if !f.bare {
		j.Alerts = r.alerts.appendJSON([]alertJSON{})
	}
	if suspended { // Its alerts expire in Alertmanager.
		j.State = Unknown.String()
		j.Alerts = j.Alerts[:0]
	}
	return j
}

// webhookOf returns nil if a rule has no webhook.
func (f *filter) webhookOf(g *group, r *rule) *webhookJSON {
	if relay := g.relayOf(r.spec); relay != nil {
		if origin, backlog := relay.Status(); origin != "" {
			return &webhookJSON{Target: origin, Queued: backlog.Messages, LastError: backlog.LastError}
		}
	}

	if r.outbox == nil {
		return nil
	}
	if f.backlogs == nil {
		f.backlogs = webhook.Backlogs(g.o.Store)
	}
	backlog := f.backlogs[r.spec.webhook.ID]
	return &webhookJSON{Target: r.spec.webhook.Target, Queued: backlog.Messages, LastError: backlog.LastError}
}

// matches reports whether a rule's labels match one of the selectors.
func (f *filter) matches(ls labels.Labels) bool {
	if len(f.selectors) == 0 {
		return true
	}
	return slices.ContainsFunc(f.selectors, func(set []*labels.Matcher) bool {
		return !slices.ContainsFunc(set, func(m *labels.Matcher) bool { return !m.Matches(ls.Get(m.Name)) })
	})
}

func text(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
