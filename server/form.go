package server

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/multipart"

	"github.com/valyala/fasthttp"
)

var (
	// errParameters: each parameter takes many times its length in memory.
	errParameters = fmt.Errorf("a request must have at most %d parameters", maxParameters)
	// errForm: a form in parts can't be read.
	errForm = errors.New("invalid multipart form")
)

// readForm makes the parts of a multipart form (curl -F) parameters as those of any other form are,
// for all handlers alike. The request has its body.
func readForm(ctx *fasthttp.RequestCtx, r route) error {
	kind, params, err := mime.ParseMediaType(string(ctx.Request.Header.ContentType()))
	switch {
	case err != nil:
		return nil // whoever needs a form says that this is none
	// curl sends any data with this content type by default.
	case kind == "application/x-www-form-urlencoded" && !r.rawBody && bytes.Count(ctx.Request.Body(), []byte("&")) >= maxParameters:
		return errParameters
	case kind != "multipart/form-data":
		return nil
	}
	args := ctx.PostArgs()
	for parts := multipart.NewReader(bytes.NewReader(ctx.Request.Body()), params["boundary"]); ; {
		p, err := parts.NextRawPart()
		// A form without its closing boundary ends with a wrapped io.EOF.
		if errors.Is(err, io.EOF) && (errors.Unwrap(err) == nil || args.Len() == 0) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("%w: %w", errForm, err)
		}
		if args.Len() == maxParameters {
			return errParameters
		}
		if p.FileName() != "" {
			return fmt.Errorf("%w: %.100q is a file upload; with curl, use name=<file to send the file's contents as the value", errForm, p.FormName())
		}
		value, err := io.ReadAll(p)
		if err != nil {
			return fmt.Errorf("%w: %w", errForm, err)
		}
		args.AddBytesV(p.FormName(), value)
	}
}
