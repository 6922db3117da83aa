package routing

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
)

// Public is the role of a route that requires no credentials.
const Public auth.Role = "public"

// Media types.
const (
	JSON      = "application/json"
	YAML      = "application/yaml"
	Protobuf  = "application/x-protobuf"
	PlainText = "text/plain"
)

// The sections of the HTTP API reference.
const (
	Queries        = "Queries"
	Ingestion      = "Ingestion"
	Live           = "Live queries and metric values"
	Alerts         = "Rules and alerts"
	UI             = "Web UI and dashboards"
	Status         = "Status"
	Administration = "Administration"
	Cluster        = "Cluster"
	Lifecycle      = "Health and lifecycle"
	Scraping       = "Scraping"
)

// ConsistencyParams are the parameters of every route that sets ReadsData.
const ConsistencyParams = "consistency max_staleness partial"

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

// Route declares a path with its methods, access rules, handler and documentation. A path has several routes if
// its methods differ in any of these.
type Route struct {
	// Path may contain one {placeholder}, whose value PathValue returns. In the middle of the path it matches
	// one segment. At the end it matches any remainder, as does a trailing slash.
	Path    string
	Methods []string
	// AllowTrailingSlash makes the routes of this path also serve it with a trailing slash, instead of a route
	// whose placeholder would be empty. It must be set in the first of them.
	AllowTrailingSlash bool
	// AllowHEAD also accepts HEAD, without listing it in the documentation.
	AllowHEAD bool
	// AnyMethod passes all methods to the handler, because its protocol has its own format for errors.
	// Otherwise, OPTIONS gets 204 and other methods get 405.
	AnyMethod bool

	// Role is read, editor, write, admin or Public. A route that changes state must require editor, write or
	// admin, because only those routes are protected against cross-site requests.
	Role auth.Role
	// Scoped declares that the route enforces scope.Of, or reveals nothing about any series. Other routes
	// respond with 403 to a request that has a scope, unless they are Public.
	Scoped bool
	// AuditBody adds the request body to the audit log. The body must not contain secrets.
	AuditBody bool
	// Group is the route label of the HTTP metrics and the name of the trace span. Default: "api".
	Group string

	// Admission applies to routes with the role read and to those that set ReadsData. Others are Unqueued.
	Admission Admission
	// NoRestart prevents the server from repeating a read that has lost its memory. Set it if the handler
	// responds after it returns, or waits for another read, which the slot of the restart could block.
	NoRestart bool
	// PoolBody lets the server reuse the memory of the request body as soon as the handler returns.
	PoolBody bool
	// BeforeMount serves the route while the storage is not open.
	BeforeMount bool

	// Handler writes the response itself. To read stored data, it must use api.Context, which charges the
	// memory budget.
	Handler fasthttp.RequestHandler
	// Data is the alternative to Handler for a response in the envelope of the Prometheus API.
	Data DataHandler
	// Finish, if set, converts every response to the route's protocol, including the errors of the server.
	Finish fasthttp.RequestHandler

	// These fields apply only to Data.
	Strict       bool // parameters that Params does not list are rejected
	ReadsData    bool // the handler reads stored data, so the route accepts ConsistencyParams
	MetadataOnly bool // the handler reads only metric metadata
	TextErrors   bool // errors are plain text, as in Prometheus
	NoWarnings   bool // the response format cannot carry warnings

	Summary string // empty if the route is omitted from the documentation
	Section string // the OpenAPI tag and the heading in the manual
	// Params are the parameter names, separated by spaces. Required ones end in "!".
	Params string
	// Definitions is the feature's openapi.yaml. It describes the parameters and schemas that are not in the
	// file of that name in package api.
	Definitions string
	// Body is the media type of a request body that is not a form.
	Body string
	// Response is a value of the type that the handler encodes, or a Schema. It is sent in the Prometheus
	// envelope unless Content is set.
	Response any
	// Content is the media type of a response without the envelope.
	Content string
	// Status is that of a successful response. Default: 200 if Response or Content is set, otherwise 204.
	Status      int
	OrNoContent bool // the status can also be 204
	OrCSV       bool // the response is CSV if the request has format=csv
}

// DataHandler returns the data of a response, which is encoded as JSON, or a [Result]. If it returns nil, the
// status is 204. The query.Kind of an error determines its status. ctx charges the memory budget, and is canceled
// when the client disconnects.
type DataHandler func(ctx context.Context, p Params) (any, error)

// Result is the data of a response together with its warnings.
type Result struct {
	Data     any
	Warnings []string
}

// Schema is a response type that has a name in the OpenAPI document.
type Schema struct {
	Name string
	// Value is a value of the Go type. It is nil if an openapi.yaml defines the schema.
	Value any
}

// Declare sets the section, the definitions and the defaults of routes, and returns them.
func Declare(section, definitions string, routes []Route) []Route {
	for i := range routes {
		r := &routes[i]
		r.Section = section
		r.Definitions = definitions
		r.Group = cmp.Or(r.Group, "api")
		if r.Role != auth.Read && !r.ReadsData {
			r.Admission = Unqueued
		}
	}
	return routes
}

// Alias returns a copy of the route with another path and summary.
func (r Route) Alias(path, summary string) Route {
	r.Path = path
	r.Summary = summary
	return r
}

// HasRawBody reports whether the route's request body is data, and so is never parsed as a form.
func (r *Route) HasRawBody() bool { return r.Body != "" }

// Parameters returns the names of all parameters, and of those that are required.
func (r *Route) Parameters() (all, required []string) {
	for name := range strings.FieldsSeq(r.Params) {
		name, isRequired := strings.CutSuffix(name, "!")
		all = append(all, name)
		if isRequired {
			required = append(required, name)
		}
	}
	if r.ReadsData && !r.HasRawBody() {
		all = append(all, strings.Fields(ConsistencyParams)...)
	}
	return all, required
}

func (r *Route) accepts(method string) bool {
	return r.AnyMethod || slices.Contains(r.Methods, method) || r.AllowHEAD && method == fasthttp.MethodHead
}
