package slo

import (
	"strings"
	"time"

	"github.com/prometheus/prometheus/promql/parser"
)

// markerWindow replaces the placeholder while an expression is parsed. No real expression is likely to contain it.
const markerWindow = 293 * 24 * time.Hour

// eventsQuery returns an expression for the rate of all events, with the placeholder as its range. For an error ratio, that is
// the denominator. It returns "" if the ratio is not a fraction.
func (o *Objective) eventsQuery(p parser.Parser) string {
	text, err := expand(p, o.Total, markerWindow, true)
	if o.ErrorRatio != "" {
		text, err = expand(p, o.ErrorRatio, markerWindow, false)
	}
	if err != nil {
		return ""
	}
	events, err := p.ParseExpr(text)
	if err != nil {
		return ""
	}
	if o.ErrorRatio != "" {
		events = denominatorOf(events)
	}
	if events == nil {
		return ""
	}
	span := events.PositionRange()
	return strings.ReplaceAll(text[span.Start:span.End], windowName(markerWindow), placeholder)
}

// denominatorOf returns b for "a / b", "1 - a / b" and "a / b or c", and otherwise nil.
func denominatorOf(expr parser.Expr) parser.Expr {
	switch e := expr.(type) {
	case *parser.ParenExpr:
		return denominatorOf(e.Expr)
	case *parser.BinaryExpr:
		switch {
		case e.Op == parser.DIV && e.RHS.Type() == parser.ValueTypeVector:
			return e.RHS
		case e.Op == parser.SUB && e.LHS.Type() == parser.ValueTypeScalar:
			return denominatorOf(e.RHS)
		case e.Op == parser.LOR:
			return denominatorOf(e.LHS)
		}
	}
	return nil
}
