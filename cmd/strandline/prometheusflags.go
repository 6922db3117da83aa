package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// prometheusFlags returns the advice for each common flag of Prometheus that Strandline does not have.
func prometheusFlags() map[string]string {
	const (
		always  = "remove it, because the endpoints are always enabled"
		admin   = always + " and require the admin role"
		remove  = "remove it, because Strandline has no equivalent"
		console = "remove it, because console templates are not supported; see `strandline manual web-ui`"
	)
	return map[string]string{
		"storage.tsdb.path":                        "use --data with a new directory, and copy the samples with `strandline import`",
		"storage.tsdb.retention":                   "use --retention",
		"storage.tsdb.retention.time":              "use --retention",
		"storage.tsdb.retention.size":              "use --retention-bytes",
		"storage.tsdb.min-block-duration":          "use --flush-interval",
		"storage.tsdb.max-block-duration":          remove,
		"storage.tsdb.wal-compression":             remove,
		"storage.tsdb.no-lockfile":                 remove,
		"web.listen-address":                       "use --listen",
		"web.external-url":                         "use --external-url",
		"web.route-prefix":                         "use --external-url, whose path is the prefix",
		"web.config.file":                          "use --tls-cert and --tls-key, and list users in the --config file",
		"web.cors.origin":                          "use --cors-origin",
		"web.max-connections":                      "use --max-connections",
		"web.enable-lifecycle":                     admin,
		"web.enable-admin-api":                     admin,
		"web.enable-remote-write-receiver":         always,
		"web.enable-otlp-receiver":                 always,
		"web.console.templates":                    console,
		"web.console.libraries":                    console,
		"web.page-title":                           remove,
		"query.timeout":                            "use --query-timeout",
		"query.lookback-delta":                     "use --query-lookback-delta",
		"query.max-concurrency":                    "use --query-max-concurrent",
		"query.max-samples":                        "use --query-max-samples",
		"rules.alert.for-outage-tolerance":         "use --alert-outage-tolerance",
		"rules.alert.for-grace-period":             "remove it, because a restored alert waits for current samples instead of a fixed time",
		"rules.alert.resend-delay":                 "use --alert-resend-delay",
		"alertmanager.notification-queue-capacity": "remove it, because the queue never drops a firing alert",
		"auto-gomemlimit.ratio":                    "use --auto-gomemlimit-ratio",
		"enable-feature":                           "use --promql-features for PromQL features; exemplars and native histograms are always stored",
		"log.level":                                "use --log-level",
		"log.format":                               "remove it, because the server log is always in logfmt",
		"agent":                                    "Strandline has no agent mode, and does not forward samples",
	}
}

// explainPrometheusFlag adds Strandline's equivalent to the error for an unknown flag that Prometheus has.
func explainPrometheusFlag(_ *cobra.Command, err error) error {
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		if advice := prometheusFlags()[unknown.GetSpecifiedName()]; advice != "" {
			return fmt.Errorf("%w is a Prometheus flag: %s (`strandline manual scraping` lists all equivalents)", err, advice)
		}
	}
	return err
}

// explainMissingCommand explains the error for the command line of a Prometheus server, which has no command.
func explainMissingCommand(cmd *cobra.Command, err error) error {
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok && !cmd.HasParent() && unknown.GetSpecifiedName() == "config.file" {
		return fmt.Errorf("%w; run `strandline serve --config.file FILE`", err)
	}
	return err
}
