package charttest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/strandline-db/strandline/cluster"
)

// release is an installation of the chart, and a ledger of the samples that it has acknowledged.
type release struct {
	*kubelet
	name   string
	tokens map[string][]byte // by role
	ledger struct {
		sync.Mutex
		acknowledged []int64 // timestamps in milliseconds, which are also the values
		token        string  // of the writer
		unauthorized int     // writes whose token was rejected
	}
}

// ledgerSeries is large enough for every write to reach all shards.
const ledgerSeries = 32

// helm installs the release, or changes some of its values.
func (r *release) helm(args ...string) error { return r.helmUntil(context.Background(), args...) }

func (r *release) helmUntil(ctx context.Context, args ...string) error {
	_, err := r.runUntil(ctx, "helm", append([]string{"upgrade", "--install", r.name, chart, "--namespace", r.namespace, "--reuse-values",
		"--values", "testdata/values.yaml", "--timeout", patience.String()}, args...)...)
	return err
}

func (r *release) install(t *testing.T, args ...string) {
	require.NoError(t, r.helm(args...))
	secret, err := r.client.CoreV1().Secrets(r.namespace).Get(t.Context(), r.name+"-tokens", metav1.GetOptions{})
	require.NoError(t, err)
	if r.tokens == nil {
		r.tokens = secret.Data
	}
	require.Equal(t, r.tokens, secret.Data, "the tokens must survive a reinstallation")
}

func (r *release) uninstall(t *testing.T) {
	_, err := r.run("helm", "uninstall", r.name, "--namespace", r.namespace)
	require.NoError(t, err)
	await(t, "the pods are gone", func() error {
		pods, err := r.client.CoreV1().Pods(r.namespace).List(t.Context(), metav1.ListOptions{})
		if err == nil && len(pods.Items) > 0 {
			err = fmt.Errorf("%s exists", pods.Items[0].Name)
		}
		return err
	})
}

func request(ctx context.Context, method, url, token, body string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Close = true
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode/100 != 2 {
		err = fmt.Errorf("%s: %s", res.Status, text)
	}
	return text, err
}

// getJSON decodes the data field of an API response.
func getJSON(ctx context.Context, url, token string, data any) error {
	text, err := request(ctx, http.MethodGet, url, token, "")
	if err != nil {
		return err
	}
	return json.Unmarshal(text, &struct{ Data any }{data})
}

// get sends a request to the first endpoint of the release's Service.
func (r *release) get(ctx context.Context, path string, data any) error {
	urls := r.endpoints(r.name)
	if len(urls) == 0 {
		return errors.New("the Service has no endpoints")
	}
	return getJSON(ctx, urls[0]+path, string(r.tokens["read"]), data)
}

// awaitResult waits until a query returns a series.
func (r *release) awaitResult(t *testing.T, expr string) {
	t.Helper()
	await(t, expr+" has a result", func() error {
		var data struct{ Result []any }
		if err := r.get(t.Context(), "/api/v1/query?query="+url.QueryEscape(expr), &data); err != nil || len(data.Result) > 0 {
			return err
		}
		return errors.New("the result is empty")
	})
}

// write writes to each endpoint of the Service in turn, until the test ends.
func (r *release) write(t *testing.T) {
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	r.switchWriter(string(r.tokens["write"]))
	wg.Go(func() {
		for turn := 0; t.Context().Err() == nil; turn++ {
			time.Sleep(250 * time.Millisecond)
			urls, now := r.endpoints(r.name), time.Now().UnixMilli()
			if len(urls) == 0 {
				continue
			}
			var body strings.Builder
			for n := range ledgerSeries {
				fmt.Fprintf(&body, "ledger{n=\"%d\"} %d %[2]d\n", n, now)
			}
			r.ledger.Lock()
			token := r.ledger.token
			r.ledger.Unlock()
			_, err := request(t.Context(), http.MethodPost, urls[turn%len(urls)]+"/api/v1/import/prometheus", token, body.String())
			r.ledger.Lock()
			if err == nil {
				r.ledger.acknowledged = append(r.ledger.acknowledged, now)
			} else if isUnauthorized(err) {
				r.ledger.unauthorized++
			}
			r.ledger.Unlock()
		}
	})
}

// switchWriter sets the token for the following writes.
func (r *release) switchWriter(token string) {
	r.ledger.Lock()
	defer r.ledger.Unlock()
	r.ledger.token = token
}

// isUnauthorized ignores the status, which is 503 for a write with a removed token.
func isUnauthorized(err error) bool {
	return err != nil && strings.Contains(err.Error(), "credentials are missing or invalid")
}

func (r *release) acknowledged() []int64 {
	r.ledger.Lock()
	defer r.ledger.Unlock()
	return slices.Clone(r.ledger.acknowledged)
}

// checkLedger waits for another acknowledged write, and then requires all of them from each of count endpoints.
func (r *release) checkLedger(t *testing.T, count int) {
	t.Helper()
	before := len(r.acknowledged())
	await(t, "the Service accepts writes", func() error {
		if urls := r.endpoints(r.name); len(urls) != count || len(r.acknowledged()) == before {
			return fmt.Errorf("its endpoints are %v", urls)
		}
		return nil
	})
	want := r.acknowledged()
	for _, base := range r.endpoints(r.name) {
		r.requireSamples(t, base, "linearizable", want)
	}
}

func (r *release) requireSamples(t *testing.T, base, consistency string, want []int64) {
	t.Helper()
	var data struct{ Result []struct{ Values [][2]any } }
	await(t, base+" responds to a query", func() error {
		return getJSON(t.Context(), base+"/api/v1/query?query=ledger[1h]&consistency="+consistency, string(r.tokens["read"]), &data)
	})
	require.Len(t, data.Result, ledgerSeries)
	for _, series := range data.Result {
		stored := map[int64]any{}
		for _, v := range series.Values {
			stored[int64(v[0].(float64)*1000+0.5)] = v[1]
		}
		for _, ms := range want {
			require.Equal(t, fmt.Sprint(ms), stored[ms], "an acknowledged sample on %s", base)
		}
	}
}

// awaitNodes waits until the cluster consists of the first count pods, all of them store shards, and every replica is available.
func (r *release) awaitNodes(t *testing.T, count int) {
	t.Helper()
	want := map[string]bool{}
	for i := range count {
		want[fmt.Sprint(r.name, "-", i)] = true
	}
	await(t, fmt.Sprintf("the cluster has %d nodes", count), func() error {
		var s cluster.Status
		if err := r.get(t.Context(), "/api/v1/cluster/status", &s); err != nil {
			return err
		}
		got := map[string]bool{}
		for _, n := range s.Nodes {
			got[n.Name] = n.Answers && n.Replicas > 0 && n.State == "member"
		}
		if !maps.Equal(got, want) || s.Plan.Open() || len(s.UnderReplicated) > 0 {
			return fmt.Errorf("nodes %+v, plan %+v, under-replicated shards %v", s.Nodes, s.Plan, s.UnderReplicated)
		}
		return nil
	})
	r.checkLedger(t, count)
}
