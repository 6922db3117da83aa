package api

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFederationFormat(t *testing.T) {
	const (
		text     = "text/plain; version=0.0.4; charset=utf-8; escaping="
		protobuf = "application/vnd.google.protobuf;proto=io.prometheus.client.MetricFamily;encoding=delimited"
		// prometheus3 is the default header of Prometheus 3.
		prometheus3 = "application/openmetrics-text;version=1.0.0;escaping=allow-utf-8;q=0.6,application/openmetrics-text;version=0.0.1;q=0.5," +
			"text/plain;version=1.0.0;escaping=allow-utf-8;q=0.4,text/plain;version=0.0.4;q=0.3,*/*;q=0.2"
		prometheus2 = "application/openmetrics-text;version=1.0.0;q=0.5,text/plain;version=0.0.4;q=0.3,*/*;q=0.2"
	)
	for accept, want := range map[string]string{
		prometheus3: text + "allow-utf-8",
		prometheus2: text + "underscores",
		"":          text + "underscores",
		"text/plain;version=1.0.0;escaping=allow-utf-8":                      text + "allow-utf-8",
		"text/plain;escaping=dots;q=0.1,text/html;escaping=allow-utf-8":      text + "dots",
		"text/plain,application/openmetrics-text;escaping=allow-utf-8;q=0.1": text + "underscores",
		"text/plain;escaping=unknown":                                        text + "underscores",
		protobuf + "," + prometheus3:                                         "application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited; escaping=underscores",
	} {
		require.Equal(t, want, string(federationFormat(accept)), accept)
	}
}
