package otlp

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/config"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/internal/routing/routingtest"
	"github.com/strandline-db/strandline/shard/model"
)

// fromResource returns a request with one gauge. attributes are key=value pairs, separated by spaces.
func fromResource(attributes string, seconds int) string {
	var list []string
	for pair := range strings.FieldsSeq(attributes) {
		key, value, _ := strings.Cut(pair, "=")
		list = append(list, fmt.Sprintf(`{"key":%q,"value":{"stringValue":%q}}`, key, value))
	}
	return fmt.Sprintf(`{"resourceMetrics":[{"resource":{"attributes":[%s]},"scopeMetrics":[{"metrics":[%s]}]}]}`,
		strings.Join(list, ","), gauge(at(seconds*1e9, `"asInt":"100"`)))
}

func setIdentity(h *Handler, identify bool) {
	h.ConfigureWithIdentity(config.DefaultOTLPConfig, func(context.Context) (bool, error) { return identify, nil })
}

// TestIdentifyingAttributes uses the resources of the Collector's receivers. Stored series depend on these labels.
func TestIdentifyingAttributes(t *testing.T) {
	for sender, c := range map[string]struct{ attributes, labels string }{
		"kubeletstats":   {"k8s.namespace.name=a k8s.pod.name=a k8s.pod.uid=a k8s.volume.name=a k8s.volume.type=a", "k8s_namespace_name k8s_pod_name k8s_pod_uid k8s_volume_name"},
		"k8s_cluster":    {"k8s.hpa.name=a k8s.hpa.uid=a k8s.pod.qos_class=a", "k8s_hpa_name k8s_hpa_uid"},
		"hostmetrics":    {"host.name=a host.cpu.model.name=a os.type=a os.name=a process.pid=a process.command_line=a", "host_name process_pid"},
		"docker_stats":   {"container.id=a container.name=a container.image.name=a container.runtime=a", "container_id container_name"},
		"mysql":          {"mysql.instance.endpoint=a", "mysql_instance_endpoint"},
		"redis":          {"server.address=a server.port=a redis.version=a", "server_address server_port"},
		"postgresql":     {"service.instance.id=a server.address=a postgresql.table.name=a", "instance postgresql_table_name"},
		"SDK":            {"service.name=a service.instance.id=a host.name=a k8s.pod.name=a", "instance job"},
		"SDK without ID": {"service.name=a service.instance.id= host.name=a telemetry.sdk.name=a service.version=a", "host_name job"},
	} {
		in, s := newIngest(t, nil)
		h := New(in, nil)
		setIdentity(h, true)
		_, message := h.export(t, fromResource(c.attributes, 0))
		require.Empty(t, message, sender)
		var got string
		stored(t, s, func(_ string, x model.BatchSeries, _ *model.Batch) { got += model.KeyLabels(x.Key).String() })
		require.Equal(t, `{__name__="g", `+strings.ReplaceAll(c.labels, " ", `="a", `)+`="a"}`, got, sender)
	}
}

func TestMergedResourcesAreReported(t *testing.T) {
	const identity = "set `otlp-identify-resources: true` to make \"k8s.pod.name\" a label"
	for name, c := range map[string]struct {
		attributes       string // with the number of the resource
		identify         bool
		separateRequests bool
		sum              float64
		advice           string
	}{
		"new store":         {attributes: "k8s.pod.name=%d", identify: true, sum: 3000},
		"equal values":      {attributes: "host.name=a k8s.pod.name=%d", sum: 100, advice: identity},
		"separate requests": {attributes: "k8s.pod.name=%d", separateRequests: true, sum: 100, advice: identity},
		"other attribute":   {attributes: "host.name=a queue=%d", identify: true, sum: 100, advice: `add "queue" to otlp-resource-attributes`},
	} {
		synctest.Test(t, func(t *testing.T) {
			const exports = 4
			time.Sleep(time.Until(time.Unix(1_700_000_000, 0))) // the time of the points
			in, s := newIngest(t, nil)
			h := New(in, nil)
			setIdentity(h, c.identify)
			for second := range exports {
				var requests []string
				for i := range 30 {
					requests = append(requests, fromResource(fmt.Sprintf(c.attributes, i), second))
				}
				if !c.separateRequests {
					_, message := h.export(t, strings.Join(requests, ""))
					require.Contains(t, message, c.advice, name)
					continue
				}
				for _, r := range requests {
					h.export(t, r)
				}
			}
			require.Equal(t, exports*c.sum, totals(t, s)["g"], name)
			text, _ := in.SharedSeries()
			require.Contains(t, text, c.advice, name)
			require.Equal(t, c.advice == "", text == "", "%s: %s", name, text)

			time.Sleep(6 * time.Minute)
			text, _ = in.SharedSeries()
			require.Empty(t, text, name)
		})
	}
}

func TestUnknownIdentityIsRetried(t *testing.T) {
	in, s := newIngest(t, nil)
	h := New(in, nil)
	h.ConfigureWithIdentity(config.DefaultOTLPConfig, func(context.Context) (bool, error) { return false, model.ErrOverloaded })
	ctx := jsonRequest("", []byte(fromResource("host.name=a", 0)))
	routingtest.Serve(ctx, h)
	require.Equal(t, 503, ctx.Response.StatusCode())
	require.Empty(t, dump(t, s))
}
