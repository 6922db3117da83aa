// Package config loads the settings of a Strandline server, for a program that embeds one with package app.
//
//	cfg, err := config.Load(nil, map[string]string{"data": "/var/lib/shop/metrics", "retention": "30d"})
//
// [Load] accepts the contents of a YAML configuration file, values by flag name, or both. Flags take precedence over the
// file, and all other settings have their defaults. Names and values are those of "strandline serve": [Settings] and
// "strandline manual configuration" list them. Always create a [Config] with Load, and do not modify it. The package does no I/O.
//
// # Adding a setting
//
// The flags, the YAML keys and the manual's list of settings are all generated from one table.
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
