// Package web serves the web UI: the Overview, Explore, Metrics, Dashboards, Alerts, Targets and
// Cluster views and the manual.
//
// The UI is written in TypeScript, in the src directory. `make web` builds it into dist, which is
// committed and embedded, so `go install` does not require Node. `make web-check` runs the type
// checker, the linter and the unit tests, rejects import cycles, and verifies that dist is up to date.
// The browser tests are in cmd/strandline/e2e.
//
// The directory src/client is the browser client for live queries. The UI imports its connection, its feeds and its
// storage of steps. The build also bundles it as dist/client, which this package serves and `make dist` packs for npm.
//
// This package serves only static files, which contain no data and require no authentication. The UI
// loads all data from the HTTP API after the user signs in. Each HTML response has a new
// Content-Security-Policy nonce for its styles.
//
// A [Page] is safe for concurrent use and starts no goroutines.
//
// # Adding a view
//
//  1. In a new directory under src, write a component that renders its content inside Page
//     (src/page.tsx).
//  2. Add its name and path to src/places.ts, which defines the navigation bar.
//  3. Add its loader to src/app.tsx.
//  4. Add its path to [IsView], so that the server handles direct links to it.
//  5. Run `make web`.
//
// This package is not meant for embedders.
package web
