package cqlcheck

import (
	"fmt"
	"slices"
	"strings"
)

// maxDepth bounds the nesting of terms, and with it the parser's stack.
const maxDepth = 100

// Parse parses one INSERT, UPDATE or DELETE. Its errors match ownership.ErrInvalid.
func Parse(cql string) (*Statement, error) {
	tokens, text, err := lex(cql)
	if err != nil {
		return nil, err
	}
	p := &parser{tokens: tokens, text: text}
	switch {
	case p.accept("insert"):
		p.insert()
	case p.accept("update"):
		p.update()
	case p.accept("delete"):
		p.delete()
	default:
		return nil, Invalid(cql, "must be an INSERT, UPDATE or DELETE", "read with Query, and pass the statements of a batch as separate arguments")
	}
	p.s.Text = strings.TrimSpace(text[:p.peek().start])
	for p.peek().is(";") {
		p.pos++
	}
	if p.peek().kind != endToken {
		p.fail("the end of the statement")
	}
	if p.err != nil {
		return nil, p.err
	}
	s := p.s // a copy, so that the tokens can be collected
	return &s, nil
}

// parser is a recursive-descent parser. The first error skips to the end of the input, which ends every loop.
type parser struct {
	tokens     []token
	text       string
	pos, depth int
	references []string // columns read by the current assignment's value
	s          Statement
	err        error
}

func (p *parser) peek() token { return p.tokens[p.pos] }

func (p *parser) accept(texts ...string) bool {
	ok := p.peek().is(texts...)
	if ok {
		p.pos++
	}
	return ok
}

func (p *parser) expect(texts ...string) string {
	t := p.peek()
	if !p.accept(texts...) {
		p.fail(strings.ToUpper(strings.Join(texts, " or ")))
	}
	return t.text
}

func (p *parser) fail(expected string) {
	if p.err == nil {
		p.err = Invalid(p.text, fmt.Sprintf("must have %s at %.30q", expected, p.text[p.peek().start:]), "correct the syntax")
	}
	p.pos = len(p.tokens) - 1
}

// list parses one or more items with a separator between them.
func (p *parser) list(separator string, item func()) {
	for ok := true; ok; ok = p.accept(separator) {
		item()
	}
}

func (p *parser) name() string {
	t := p.peek()
	if !t.isName() {
		p.fail("a name")
		return ""
	}
	p.pos++
	return t.text
}

// names parses the rest of a parenthesized list of columns.
func (p *parser) names() (names []string) {
	p.list(",", func() { names = append(names, p.name()) })
	p.expect(")")
	return names
}

func (p *parser) table(kind Kind) {
	p.s.Kind, p.s.Table = kind, p.name()
	if p.accept(".") {
		p.s.Keyspace, p.s.Table = p.s.Table, p.name()
	}
}

func (p *parser) insert() {
	p.expect("into")
	p.table(Insert)
	if p.s.JSON = p.accept("json"); p.s.JSON {
		p.s.Document = new(p.term())
		if p.accept("default") {
			p.expect("null", "unset")
		}
	} else {
		p.expect("(")
		columns := p.names()
		p.expect("values")
		p.expect("(")
		for i, c := range columns {
			if i > 0 {
				p.expect(",")
			}
			p.s.Assignments = append(p.s.Assignments, Assignment{Column: c, Value: p.term()})
		}
		p.expect(")")
	}
	if p.s.Conditional = p.accept("if"); p.s.Conditional {
		p.expect("not")
		p.expect("exists")
	}
	p.using()
}

func (p *parser) update() {
	p.table(Update)
	p.using()
	p.expect("set")
	p.list(",", func() {
		a := p.target()
		operator := p.expect("=", "+=", "-=")
		p.references = nil
		a.Value = p.term()
		a.Relative = operator != "=" || slices.Contains(p.references, a.Column)
		a.Subtracts = operator == "-=" || a.Relative && a.Value.Name == "-"
		p.s.Assignments = append(p.s.Assignments, a)
	})
	p.whereAndIf()
}

func (p *parser) delete() {
	if !p.peek().is("from") {
		p.list(",", func() { p.s.Assignments = append(p.s.Assignments, p.target()) })
	}
	p.expect("from")
	p.table(Delete)
	p.using()
	p.whereAndIf()
}

// target parses c, c[key] or c.field.
func (p *parser) target() Assignment {
	a := Assignment{Column: p.name(), Value: Term{Marker: -1}}
	if a.Element = p.accept("["); a.Element {
		a.Key = new(p.term())
		p.expect("]")
	} else if a.Element = p.accept("."); a.Element {
		p.name()
	}
	return a
}

func (p *parser) using() {
	if !p.accept("using") {
		return
	}
	p.list("and", func() {
		if option, value := p.expect("ttl", "timestamp"), p.term(); option == "ttl" {
			p.s.TTL = &value
		} else {
			p.s.Timestamp = &value
		}
	})
}

func (p *parser) whereAndIf() {
	p.expect("where")
	p.list("and", func() { p.s.Where = append(p.s.Where, p.relation()...) })
	if p.s.Conditional = p.accept("if"); !p.s.Conditional {
		return
	}
	if p.peek().is("exists") { // EXISTS is not reserved, so it can also be a column
		if next := p.tokens[p.pos+1]; next.kind == endToken || next.is(";") {
			p.pos++
			return
		}
	}
	p.list("and", func() { p.s.If = append(p.s.If, p.relation()...) })
}

func (p *parser) relation() (relations []Relation) {
	open := 0
	for p.accept("(") {
		open++
	}
	var columns []string
	multi := open > 0 && p.peek().isName() && p.tokens[p.pos+1].is(",", ")")
	if multi {
		columns, open = p.names(), open-1
	} else {
		columns = []string{p.target().Column}
	}
	operator := p.expect("=", "!=", "<", "<=", ">", ">=", "in", "contains", "between")
	if operator == "contains" {
		p.accept("key")
	}
	start := p.peek().start
	value := p.term()
	if operator == "between" {
		p.expect("and")
		p.term()
	}
	for range open {
		p.expect(")")
	}
	for i, c := range columns {
		r := Relation{Column: c, Operator: operator, Value: value, Packed: multi}
		if multi && operator != "in" && value.Form == Tuple && len(value.Elements) == len(columns) {
			r.Value, r.Packed = value.Elements[i], false
		}
		if r.Packed {
			r.Columns = columns
		}
		if operator == "in" {
			r.listStart = start
		}
		relations = append(relations, r)
	}
	return relations
}

func (p *parser) term() Term {
	if p.depth++; p.depth > maxDepth {
		p.fail(fmt.Sprintf("at most %d levels of nesting", maxDepth))
	}
	start, firstMarker := p.peek().start, p.s.Markers
	operands := []Term{p.operand()}
	t := operands[0]
	for p.accept("+", "-", "*", "/", "%") {
		operator := p.tokens[p.pos-1].text
		operands = append(operands, p.operand())
		t = Term{Marker: -1, Form: Operation, Name: operator, Elements: operands}
	}
	for i := firstMarker; t.Marker < 0 && i < p.s.Markers; i++ {
		t.nested = append(t.nested, i)
	}
	p.depth--
	t.Text = p.textFrom(start)
	return t
}

// textFrom returns the text from an offset to the end of the last accepted token.
func (p *parser) textFrom(start int) string { return p.text[start:max(start, p.tokens[p.pos-1].end)] }

func (p *parser) operand() Term {
	t := Term{Marker: -1}
	first := p.peek()
	switch {
	case p.accept("?", ":"):
		if first.is(":") {
			p.name()
		}
		t.Marker = p.s.Markers
		p.s.Markers++
	case p.accept("-"):
		p.term()
	case p.acceptCast():
		t.Form = Cast
		t.Elements = []Term{p.term()}
	case p.accept("("):
		t.Form = Tuple
		t.Elements = p.terms(")")
	case p.accept("["):
		t.Form = Collection
		t.Elements = p.terms("]")
	case p.accept("{"):
		t.Form = Collection
		t.Elements = p.terms("}")
	case first.kind == constantToken:
		p.pos++
	case first.isName():
		name := p.name()
		if p.accept(".") {
			name += "." + p.name()
		}
		if p.accept("(") {
			p.s.Functions = append(p.s.Functions, name)
			t.Form = Call
			t.Name = name
			t.Elements = p.terms(")")
		} else if p.depth == 1 {
			p.references = append(p.references, name)
		}
	default:
		p.fail("a value")
	}
	t.Text = p.textFrom(first.start)
	return t
}

// terms parses the rest of a tuple, list, set, map, user-defined value or argument list.
func (p *parser) terms(closing string) (terms []Term) {
	if p.accept(closing) {
		return nil
	}
	p.list(",", func() {
		terms = append(terms, p.term())
		if closing == "}" && p.accept(":") {
			terms = append(terms, p.term())
		}
	})
	p.expect(closing)
	return terms
}

// acceptCast skips a type in parentheses if a value follows it.
func (p *parser) acceptCast() bool {
	rest := p.tokens[p.pos:]
	if !rest[0].is("(") || !rest[1].isName() || rest[1].is("true", "false", "null", "nan", "infinity") {
		return false
	}
	n := 1
	for rest[n].isName() || rest[n].kind == constantToken || rest[n].is("<", ">", ",", ".") {
		n++
	}
	if !rest[n].is(")") || rest[n+1].kind == endToken || rest[n+1].is(",", ")", "]", "}", ";", "and", "if", "where") {
		return false
	}
	p.pos += n + 1
	return true
}
