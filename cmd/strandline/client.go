package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/tracing"
)

const formContentType = "application/x-www-form-urlencoded"

// apiClient sends the requests of a command to a server's HTTP API. Flags set its fields.
type apiClient struct {
	server  string // base URL; may contain user:password@
	token   string // file that contains a bearer token
	headers headerFlag
}

// apiResponse is the envelope of the HTTP API.
type apiResponse struct {
	Status    string          `json:"status"`
	ErrorType string          `json:"errorType"`
	Error     string          `json:"error"`
	Warnings  []string        `json:"warnings"`
	Infos     []string        `json:"infos"`
	Data      json.RawMessage `json:"data"`
	Trace     *query.Trace    `json:"trace"`
}

// authorize adds the configured headers and credentials to a request.
func (c *apiClient) authorize(req *http.Request) error { return c.headers.apply(req, c.token) }

// send sends a request. contentType may be empty. The caller must close the body of the response.
func (c *apiClient) send(ctx context.Context, method, path, contentType string, body io.Reader) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, strings.TrimSuffix(c.server, "/")+path, body)
	if err != nil {
		return nil, err
	}
	if contentType != "" {
		req.Header.Set("Content-Type", contentType)
	}
	if err := c.authorize(req); err != nil {
		return nil, err
	}
	return http.DefaultClient.Do(req)
}

// postForm posts a form and decodes the response, which it also returns if the server reports an error.
func (c *apiClient) postForm(ctx context.Context, path string, form url.Values) (*apiResponse, error) {
	res, err := c.send(ctx, http.MethodPost, path, formContentType, strings.NewReader(form.Encode()))
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	return decodeResponse(res)
}

// get sends a GET request and decodes the data field of the response.
func (c *apiClient) get(ctx context.Context, path string, params url.Values, data any) error {
	res, err := c.send(ctx, http.MethodGet, path+"?"+params.Encode(), "", nil)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	a, err := decodeResponse(res)
	if err != nil {
		return err
	}
	return json.Unmarshal(a.Data, data)
}

// decodeResponse decodes the JSON envelope, and returns an error unless it reports success.
func decodeResponse(res *http.Response) (*apiResponse, error) {
	if res.StatusCode == http.StatusNoContent {
		return &apiResponse{Status: "success"}, nil
	}
	var a apiResponse
	if err := json.NewDecoder(res.Body).Decode(&a); err != nil {
		return nil, fmt.Errorf("%w: %s: %w", errAnswer, res.Status, err)
	}
	if id := res.Header.Get(tracing.HeaderRequest); id != "" && res.StatusCode >= 500 { // The ID identifies the request in the server log.
		a.Error += " (request " + id + ")"
	}
	if reason, ok := strings.CutPrefix(a.Error, cluster.ErrRefused.Error()+": "); ok { // API clients may match this prefix
		return &a, fmt.Errorf("%w: %s: rejected: %s", errAnswer, res.Status, reason)
	}
	if a.Status != "success" {
		return &a, fmt.Errorf("%w: %s: %s: %s", errAnswer, res.Status, a.ErrorType, a.Error)
	}
	return &a, nil
}
