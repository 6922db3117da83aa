package api

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/server/auth"
)

// Public is the role of a route that requires no credentials.
const Public auth.Role = "public"

// RulerPrefix starts the paths of Mimir's ruler API.
const RulerPrefix = "/config/v1/rules"

// HeaderPrometheusPrefix marks a request from whose path the server has removed /prometheus. A client cannot
// send it, because the name has a colon.
const HeaderPrometheusPrefix = ":prometheus"

// Service identifies the component that handles a route.
type Service string

// The services, with the types that implement them.
const (
	ServiceAPI           Service = "api"           // API
	ServiceRemoteWrite   Service = "remote write"  // ingest.Handler
	ServiceTextIngest    Service = "text ingest"   // ingest.Texts
	ServiceOTLP          Service = "otlp"          // otlp.Handler
	ServiceRules         Service = "rules"         // rules.API
	ServiceRuler         Service = "ruler"         // rules.Ruler
	ServiceBackfills     Service = "backfills"     // rules.Backfills
	ServiceSilences      Service = "silences"      // alertmanager.SilenceAPI
	ServiceSubscriptions Service = "subscriptions" // alerts.Service
	ServiceSLO           Service = "slo"           // slo.API
	ServiceLive          Service = "live"          // live.Server
	ServiceValues        Service = "values"        // dash.Dash
	ServiceDashboards    Service = "dashboards"    // dashboards.Service
	ServiceChanges       Service = "changes"       // changes.Finder
	ServiceManual        Service = "manual"        // provided by the program
	ServiceServer        Service = "server"        // built into server.Server
	ServiceUI            Service = "ui"            // built into server.Server
)

// Admission determines how a request gets a slot in the budget of reads. Whatever its value, the server
// charges the request for its input and its response, unless the route's role is write or Public.
type Admission uint8

// The kinds of admission.
const (
	// Queued requests wait for a slot before their handler is called. It is the default for the role read.
	Queued Admission = iota
	// QueuedByHandler is for handlers that wait for a slot themselves, with their own timeout or after
	// a cache miss.
	QueuedByHandler
	// Unqueued is for administration, and for cheap routes that must work while the queue is full.
	Unqueued
	// QueuedSeparately is for routes that read no samples. They wait only for each other, unless they
	// must restart for lack of memory.
	QueuedSeparately
)

// Route is a row of the table that [Routes] returns.
type Route struct {
	// Path may contain one {placeholder}. In the middle of the path it matches one segment. At the
	// end it matches any remainder, as does a trailing slash.
	Path    string
	Methods []string
	Role    auth.Role // required of the caller, or Public
	Service Service
	Group   string // the route label of the HTTP metrics and the name of the trace span
	Section string // the OpenAPI tag and the heading in the manual
	Summary string // empty if the route is omitted from the documentation

	Admission Admission
	// Scoped declares that the route enforces scope.Of, or reveals nothing about any series. Other routes
	// respond with 403 to a request that has a scope, unless they are Public.
	Scoped bool

	handler handler // nil unless Service is ServiceAPI
	spec    spec
}

// handler returns the response to a request, or an error. If both are nil, the status is 204.
type handler func(a *API, ctx context.Context, f *form) (*answer, error)

// spec has the optional columns of the route table.
type spec struct {
	group string // see Route.Group; default "api"

	admission Admission // see Route.Admission
	scoped    bool      // see Route.Scoped

	// params are the parameter names, separated by spaces. Required ones end in "!". openapi.yaml
	// describes each name.
	params string
	body   string // media type of a request body that is not a form

	// data is a value of the Go type that the handler encodes, or a ref. It is sent in the Prometheus
	// envelope unless content is set.
	data        any
	content     string // media type of a response without the envelope
	status      int    // default: 200 if data or content is set, otherwise 204
	orNoContent bool   // the status can also be 204
	orCSV       bool   // the response is CSV if the request has format=csv

	// The remaining fields apply only to ServiceAPI.
	strict       bool // parameters that are not listed are rejected
	reads        bool // the handler reads stored data, and so accepts consistencyParams
	metadataOnly bool // the handler reads only metric metadata
	textErrors   bool // errors are plain text, as in Prometheus
	noWarnings   bool // the response format cannot carry warnings
}

const consistencyParams = "consistency max_staleness partial"

// Media types.
const (
	jsonType  = "application/json"
	yamlType  = "application/yaml"
	protobuf  = "application/x-protobuf"
	plainText = "text/plain"
)

// handle returns a route that a method of API handles.
func handle(methods, path string, role auth.Role, h handler, summary string, s spec) Route {
	r := delegate(methods, path, role, ServiceAPI, summary, s)
	r.handler = h
	return r
}

// delegate returns a route that another service handles.
func delegate(methods, path string, role auth.Role, service Service, summary string, s spec) Route {
	if role != auth.Read && !s.reads {
		s.admission = Unqueued
	}
	return Route{Admission: s.admission, Scoped: s.scoped, Path: path, Methods: strings.Fields(methods), Role: role, Service: service, Group: cmp.Or(s.group, "api"), Summary: summary, spec: s}
}

func section(name string, routes []Route) []Route {
	for i := range routes {
		routes[i].Section = name
	}
	return routes
}

// HasRawBody reports whether the route's request body is data, and so is never parsed as a form.
func (r *Route) HasRawBody() bool { return r.spec.body != "" }

// parameters returns the names of all parameters, and of those that are required.
func (s *spec) parameters() (all, required []string) {
	for name := range strings.FieldsSeq(s.params) {
		name, isRequired := strings.CutSuffix(name, "!")
		if all = append(all, name); isRequired {
			required = append(required, name)
		}
	}
	if s.reads && s.body == "" {
		all = append(all, strings.Fields(consistencyParams)...)
	}
	return all, required
}

// Router finds requests in the route table. It is safe for concurrent use.
type Router struct {
	byPath   map[string][]*Route
	patterns []pattern
}

// pattern is a path with a placeholder or a trailing slash.
type pattern struct{ path, prefix, suffix string }

// NewRouter returns a Router for [Routes].
func NewRouter() *Router {
	r := &Router{byPath: map[string][]*Route{}}
	for _, route := range Routes() {
		prefix, rest, hasPlaceholder := strings.Cut(route.Path, "{")
		if r.byPath[route.Path] == nil && (hasPlaceholder || strings.HasSuffix(prefix, "/")) {
			_, suffix, _ := strings.Cut(rest, "}")
			r.patterns = append(r.patterns, pattern{route.Path, prefix, suffix})
		}
		r.byPath[route.Path] = append(r.byPath[route.Path], &route)
	}
	return r
}

// Find returns the route of a request, or nil if its path is not in the table. If no row of the path
// lists the method, it returns the last row. The caller must not modify the route.
func (r *Router) Find(method, path string) *Route {
	rows := r.byPath[path]
	for i := 0; rows == nil && i < len(r.patterns); i++ {
		if p := &r.patterns[i]; p.matches(path) {
			rows = r.byPath[p.path]
		}
	}
	for i, row := range rows {
		if i == len(rows)-1 || slices.Contains(row.Methods, method) {
			return row
		}
	}
	return nil
}

func (p *pattern) matches(path string) bool {
	rest, ok := strings.CutPrefix(path, p.prefix)
	if !ok || p.suffix == "" {
		return ok
	}
	segment, ok := strings.CutSuffix(rest, p.suffix)
	return ok && segment != "" && !strings.Contains(segment, "/")
}
