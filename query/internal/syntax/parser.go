package syntax

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/strutil"

	"github.com/strandline-db/strandline/query/internal/functions"
	"github.com/strandline-db/strandline/shard/model/budget"
)

const (
	// MaxSelectors is the maximum number of series selectors in a list, such as the match[]
	// parameters of a request.
	MaxSelectors = 1000
	// maxWeight limits the tokens of a request. The time that Prometheus' parser needs is quadratic
	// in the nesting depth, and it cannot be canceled. At this limit it needs less than a second.
	maxWeight = 200_000
	// nestingWeight is the weight of a token that can nest, which is any token outside braces.
	nestingWeight    = 10
	treeBytesPerByte = 32 // memory of a syntax tree and its plan, per byte of PromQL text
	// FreeParsedBytes is the ParsedBytes up to which a query is parsed without a slot and without a charge.
	FreeParsedBytes = 32 << 10
)

// ErrTooExpensive is wrapped by the errors for input that exceeds a fixed limit on its size or complexity.
var ErrTooExpensive = errors.New("the request is too expensive")

var errTooManyTokens = fmt.Errorf("%w: the expression is too large; the maximum is %d names, numbers, operators and brackets, or ten times as many within braces", ErrTooExpensive, maxWeight/nestingWeight)

// boundedParser rejects input that would use too much memory or CPU time before evaluation starts.
type boundedParser struct {
	parser.Parser
	unquotedNames bool // names with dots or letters outside ASCII need no quotes
}

// Bounded returns a parser that accepts Strandline's functions and enforces the limits of this package.
func Bounded(o parser.Options) parser.Parser {
	o.Functions = functions.Signatures()
	return boundedParser{parser.NewParser(o), o.EnableUnquotedUTF8Names}
}

// ParseExpr implements parser.Parser.
func (p boundedParser) ParseExpr(text string) (parser.Expr, error) {
	if err := checkTokens(text); err != nil {
		return nil, err
	}
	expr, err := p.Parser.ParseExpr(simplifyLists(text))
	if err != nil {
		return expr, p.withRemedy(text, err)
	}
	if err := checkTree(expr); err != nil {
		return nil, err
	}
	if err := checkIncrements(expr); err != nil {
		return nil, err
	}
	return expr, nil
}

// ParseMetricSelector implements parser.Parser.
func (p boundedParser) ParseMetricSelector(text string) ([]*labels.Matcher, error) {
	if err := checkTokens(text); err != nil {
		return nil, err
	}

	matchers, err := p.Parser.ParseMetricSelector(simplifyLists(text))
	if err != nil && p.hasUnquotedName(text) {
		err = fmt.Errorf("%w; %s", err, unquotedNameRemedy)
	}
	return matchers, err
}

// ParseMetricSelectors implements parser.Parser. The limits apply to all selectors together.
func (p boundedParser) ParseMetricSelectors(texts []string) ([][]*labels.Matcher, error) {
	if len(texts) > MaxSelectors {
		return nil, fmt.Errorf("%w: it has %d selectors, and the maximum is %d; combine them with a regular expression or split the request", ErrTooExpensive, len(texts), MaxSelectors)
	}
	if err := checkTokens(texts...); err != nil {
		return nil, err
	}
	simplified := make([]string, len(texts))
	for i, text := range texts {
		simplified[i] = simplifyLists(text)
	}

	sets, err := p.Parser.ParseMetricSelectors(simplified)
	if err != nil && slices.ContainsFunc(texts, p.hasUnquotedName) {
		err = fmt.Errorf("%w; %s", err, unquotedNameRemedy)
	}
	return sets, err
}

// checkTokens checks the limits that must hold before the texts of one request are parsed.
func checkTokens(texts ...string) error {
	var regexps RegexpBudget
	weight := 0
	for _, text := range texts {
		if len(texts) > 1 || len(text) > maxWeight/nestingWeight {
			weight += weigh(text)
			if weight > maxWeight {
				return errTooManyTokens
			}
		}
		if err := regexps.ChargeQuery(text); err != nil {
			return err
		}
	}
	return nil
}

// ParseBudget limits the CPU time for parsing many separate expressions to about that for the largest single one.
// The zero value is a full budget.
type ParseBudget struct {
	regexps RegexpBudget
	work    int64
}

// Charge must succeed before an expression is parsed. Its errors wrap ErrTooExpensive.
func (b *ParseBudget) Charge(text string) error {
	weight := int64(weigh(text))
	b.work += weight * weight
	if b.work > maxWeight*maxWeight/8 { // callers parse an expression several times
		return fmt.Errorf("%w: the expressions have too many names, numbers, operators and brackets", ErrTooExpensive)
	}
	return b.regexps.ChargeQuery(text)
}

// weigh returns the weight of the tokens of a text. It stops counting above maxWeight.
func weigh(text string) int {
	weight, each := 0, nestingWeight
	for item := range tokens(text) {
		switch item.Typ {
		case parser.LEFT_BRACE:
			each = 1
		case parser.RIGHT_BRACE:
			each = nestingWeight
		}
		weight += each
		if weight > maxWeight {
			break
		}
	}
	return weight
}

// ChargeQuery charges the patterns of all matchers and label_replace calls in PromQL text. The
// parser of an engine does this for each expression; a request with several expressions calls it
// to share one budget among them. It does not report syntax errors.
func (b *RegexpBudget) ChargeQuery(text string) error {
	return eachPattern(text, b.ChargeMatcher, b.chargeSubmatch)
}

// ParsedBytes estimates the memory of PromQL text after parsing: its syntax tree and its compiled regular
// expressions. It compiles nothing.
func ParsedBytes(text string) int64 {
	compiled, rest := int64(0), len(text)
	add := func(pattern string) error {
		compiled, rest = compiled+budget.RegexpBytes(pattern), rest-len(pattern)
		return nil
	}
	_ = eachPattern(text, add, add) // add does not fail
	return compiled + int64(len(text)+treeBytesPerByte*min(max(rest, 0), 2*maxWeight))
}

// eachPattern visits the patterns of the matchers and of the label_replace calls in PromQL text.
func eachPattern(text string, matcher, submatch func(pattern string) error) error {
	const replace = "label_replace"
	if !strings.Contains(text, "~") && !strings.Contains(text, replace) {
		return nil
	}
	text = simplifyLists(text)
	var previous parser.Item
	var lastString string
	var inReplace []bool // for each open parenthesis
	for item := range tokens(text) {
		var err error
		switch item.Typ {
		case parser.STRING:
			lastString, _ = strutil.Unquote(item.Val) // The parser reports invalid strings.
			if previous.Typ == parser.EQL_REGEX || previous.Typ == parser.NEQ_REGEX {
				err = matcher(lastString)
			}
		case parser.LEFT_PAREN:
			inReplace = append(inReplace, previous.Val == replace)
		case parser.RIGHT_PAREN:
			if n := len(inReplace) - 1; n >= 0 {
				if inReplace[n] { // The pattern is the last argument.
					err = submatch(lastString)
				}
				inReplace = inReplace[:n]
			}
		}
		if err != nil {
			return err
		}
		previous = item
	}
	return nil
}

// tokens returns the tokens of PromQL text without comments, up to the first lexical error.
func tokens(text string) iter.Seq[parser.Item] {
	// parser.Lex has no option for unquoted UTF-8 names and would stop at the first one. Replace
	// the bytes that only such names allow with ones that are always valid in their place.
	ascii := []byte(text)
	for i, c := range ascii {
		if c == '.' {
			ascii[i] = '0'
		} else if c >= utf8.RuneSelf {
			ascii[i] = '_'
		}
	}
	return func(yield func(parser.Item) bool) {
		lexer := parser.Lex(string(ascii))
		for {
			var item parser.Item
			lexer.NextItem(&item)
			if item.Typ == parser.EOF || item.Typ == parser.ERROR {
				return
			}
			item.Val = text[item.Pos:][:len(item.Val)]
			if item.Typ != parser.COMMENT && !yield(item) {
				return
			}
		}
	}
}
