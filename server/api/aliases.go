package api

import (
	"time"

	"github.com/strandline-db/strandline/server/internal/routing"
)

// The types with which a feature declares its routes. Their fields are documented in server/internal/routing.
type (
	// Route declares a path with its methods, role, handler and documentation.
	Route = routing.Route
	// Admission determines how a request gets a slot in the budget of reads.
	Admission = routing.Admission
	// Params reads the parameters of a request.
	Params = routing.Params
	// Result is the data of a response together with its warnings.
	Result = routing.Result
	// Schema is a response type that has a name in the OpenAPI document.
	Schema = routing.Schema
)

// Public is the role of a route that requires no credentials.
const Public = routing.Public

// TruncatedWarning is the warning for a result that exceeds the parameter limit.
const TruncatedWarning = routing.TruncatedWarning

// MinTime returns the start of an open time range.
func MinTime() time.Time { return routing.MinTime() }

// MaxTime returns the end of an open time range.
func MaxTime() time.Time { return routing.MaxTime() }

// The kinds of admission.
const (
	Queued           = routing.Queued           // waits for a slot before the handler is called
	QueuedByHandler  = routing.QueuedByHandler  // the handler waits for a slot itself
	Unqueued         = routing.Unqueued         // works while the queue is full
	QueuedSeparately = routing.QueuedSeparately // reads no samples, and waits only for similar requests
)

// The sections of the HTTP API reference.
const (
	SectionQueries        = routing.Queries
	SectionIngestion      = routing.Ingestion
	SectionLive           = routing.Live
	SectionAlerts         = routing.Alerts
	SectionUI             = routing.UI
	SectionStatus         = routing.Status
	SectionAdministration = routing.Administration
	SectionCluster        = routing.Cluster
	SectionLifecycle      = routing.Lifecycle
	SectionScraping       = routing.Scraping
)

// Declare sets the section and the defaults of routes, and returns them. definitions is the feature's
// openapi.yaml, or empty.
func Declare(section, definitions string, routes []Route) []Route {
	return routing.Declare(section, definitions, routes)
}
