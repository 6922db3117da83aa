package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/tracing"
)

// Response is the envelope of the HTTP API.
type Response struct {
	Status    string          `json:"status"`
	ErrorType string          `json:"errorType"`
	Error     string          `json:"error"`
	Warnings  []string        `json:"warnings"`
	Infos     []string        `json:"infos"`
	Data      json.RawMessage `json:"data"`
	Trace     *query.Trace    `json:"trace"`
}

// Call sends a request and decodes the response, which it also returns if the server reports an error.
func (c *Client) Call(ctx context.Context, r Request) (*Response, error) {
	var response *Response
	err := c.Fetch(ctx, r, func(res *http.Response) (err error) {
		response, err = Decode(res)
		return err
	})
	if err != nil && StatusOf(err) == 0 { // The response may be that of an earlier attempt.
		return nil, err
	}
	return response, err
}

// Get sends a GET request and decodes the data field of the response.
func (c *Client) Get(ctx context.Context, path string, params url.Values, data any) error {
	response, err := c.Call(ctx, Request{Method: http.MethodGet, Path: path, Form: params, Repeatable: true})
	if err != nil {
		return err
	}
	return json.Unmarshal(response.Data, data)
}

// Query is Call for a POST request that changes nothing, and can take any time.
func (c *Client) Query(ctx context.Context, path string, form url.Values) (*Response, error) {
	return c.Call(ctx, Request{Method: http.MethodPost, Path: path, Form: form, Wait: Unlimited, Repeatable: true})
}

// Change is Call for a POST request that changes something, and can take any time. It is never repeated.
func (c *Client) Change(ctx context.Context, path string, form url.Values) (*Response, error) {
	response, err := c.Call(ctx, Request{Method: http.MethodPost, Path: path, Form: form, Wait: Unlimited})
	if mayHaveRun(err) {
		return nil, fmt.Errorf("%w; the request may still take effect", err)
	}
	return response, err
}

// Decode decodes the envelope, and returns a StatusError that wraps ErrFailed unless it reports success.
func Decode(res *http.Response) (*Response, error) {
	if res.StatusCode == http.StatusNoContent {
		return &Response{Status: "success"}, nil
	}
	failure := func(reason error) error {
		return NewStatusError(res.StatusCode, res.Header, fmt.Errorf("%w: %s: %w", ErrFailed, res.Status, reason))
	}
	var r Response
	if err := json.NewDecoder(res.Body).Decode(&r); err != nil {
		if res.StatusCode/100 != 2 { // The parser's error would not help with the error page of a proxy.
			err = errors.New("the response is not from the Strandline API; check the URL and any proxy")
		}
		return nil, causeOf(failure(err), res)
	}
	if id := res.Header.Get(tracing.HeaderRequest); id != "" && res.StatusCode >= 500 { // The ID identifies the request in the server log.
		r.Error += " (request " + id + ")"
	}
	if res.StatusCode == http.StatusUnauthorized && res.Request.Header.Get("Authorization") == "" {
		r.Error += "; specify a token with a flag such as --token-file, or add user:password@ to the URL"
	}
	if reason, ok := strings.CutPrefix(r.Error, cluster.ErrRefused.Error()+": "); ok { // API clients may match this prefix.
		return &r, failure(fmt.Errorf("rejected: %s", reason))
	}
	if r.Status != "success" {
		return &r, failure(fmt.Errorf("%s: %s", r.ErrorType, r.Error))
	}
	return &r, nil
}
