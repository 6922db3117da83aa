// Package promconfig loads and validates prometheus.yml. Everything that Strandline does not support causes an error
// or a warning.
//
//   - config.go loads the global section and the scrape jobs, including those of scrape_config_files.
//   - wholefile.go loads the parts that only apply to config.file: rule_files, otlp and the external labels.
//   - alerting.go and remotewrite.go load the sections of the same names.
//   - added.go applies the file's defaults to further jobs, such as those of Kubernetes objects.
//
// The package reads files, but starts nothing and sends no requests. A Config must not be modified once it is in use.
// Errors and warnings contain no credentials.
package promconfig
