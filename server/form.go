package server

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/multipart"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/internal/routing"
)

// The media types of forms.
const (
	formURLEncoded = "application/x-www-form-urlencoded"
	formMultipart  = "multipart/form-data"
)

var (
	// errParameters limits memory, because each parameter uses many times its length.
	errParameters = fmt.Errorf("a request must have at most %d parameters", maxParameters)
	// errForm is returned for a multipart form that cannot be parsed.
	errForm = errors.New("invalid multipart form")
)

// hasMediaType reports whether a content type begins with mediaType. The rest need not be valid, because PostArgs
// and the handlers do not examine it either.
func hasMediaType(contentType []byte, mediaType string) bool {
	return len(contentType) >= len(mediaType) && bytes.EqualFold(contentType[:len(mediaType)], []byte(mediaType))
}

// readForm limits the number of parameters in a form. It adds the parts of a multipart form (curl -F) to the request's
// PostArgs, so that handlers need not distinguish the two kinds of form. The body must have been read.
func readForm(ctx *fasthttp.RequestCtx, r *routing.Route) error {
	contentType := ctx.Request.Header.ContentType()
	if hasMediaType(contentType, formURLEncoded) {
		// curl sends any data with this content type by default.
		if !r.HasRawBody() && bytes.Count(ctx.Request.Body(), []byte("&")) >= maxParameters {
			return errParameters
		}
		return nil
	}

	if !hasMediaType(contentType, formMultipart) {
		return nil // A handler that requires a form reports the content type.
	}

	_, params, err := mime.ParseMediaType(string(contentType))
	if err != nil {
		return fmt.Errorf("%w: Content-Type: %w", errForm, err)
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
