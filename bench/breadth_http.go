package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"

	"github.com/strandline-db/strandline/bench/peers"
)

// httpCall is a request to any of the servers.
type httpCall struct {
	method, path string
	header       http.Header
	body         []byte
}

func postCall(path string) httpCall { return httpCall{method: http.MethodPost, path: path} }

// send copies the response to w, and fails unless its status is 2xx. Unless the header has Accept-Encoding, the client
// requests gzip, as Grafana does, and decompresses the response.
func (c httpCall) send(ctx context.Context, p *peers.Process, w io.Writer) error {
	req, err := http.NewRequestWithContext(ctx, c.method, p.Base+c.path, bytes.NewReader(c.body))
	if err != nil {
		return err
	}
	if c.header != nil {
		req.Header = c.header
	}

	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()

	if res.StatusCode/100 != 2 {
		text, _ := io.ReadAll(io.LimitReader(res.Body, 1000))
		return fmt.Errorf("%w: %s: %s: %q", errQuery, c.path, res.Status, text)
	}
	_, err = io.Copy(w, res.Body)
	return err
}

// makeVisible waits until queries see the samples that a server has acknowledged. VictoriaMetrics buffers them.
func makeVisible(ctx context.Context, p *peers.Process) error {
	if product(p.Spec) != victoriaName {
		return nil
	}
	return postCall("/internal/force_flush").send(ctx, p, io.Discard)
}
