// Package config defines the table of settings and parses the YAML configuration file. The flags,
// the YAML keys and the manual's list of settings are all generated from the table. The package does
// no I/O: [Load] takes bytes and flag values and returns a Config, which is immutable.
//
// To add a setting:
//
//  1. Add it to the table in settings.go, live.go, dashboard.go, alerting.go or objectstore.go.
//  2. Add the field of Config that it sets.
//  3. Use the field in cmd/strandline/app, usually in options.go. A reloadable setting also needs a
//     line in frontend.apply or services.apply.
//  4. Add it to Config.Shared if it must be equal on all nodes of a cluster, and otherwise to the list in
//     shared_test.go.
//  5. Update the manual: go test ./cmd/strandline -run TestManualListsSettings -rewrite
package config
