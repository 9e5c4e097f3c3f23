package cqlcheck

import "strings"

// AddColumns is a statement of the form ALTER TABLE ... ADD IF NOT EXISTS.
type AddColumns struct {
	start   string // the text before IF NOT EXISTS
	Columns []NewColumn
}

// NewColumn is a column of [AddColumns].
type NewColumn struct {
	Name       string
	definition string
}

// ParseAddColumns reports whether a statement has that form. It does not check the columns' types.
func ParseAddColumns(cql string) (a AddColumns, ok bool) {
	tokens, text, err := lex(cql)
	if err != nil {
		return a, false
	}
	p := &parser{tokens: tokens, text: text}
	p.expect("alter")
	p.expect("table", "columnfamily")
	p.name()
	if p.accept(".") {
		p.name()
	}
	p.expect("add")
	a.start = text[:p.peek().start]
	p.expect("if")
	p.expect("not")
	p.expect("exists")
	list := p.accept("(")
	a.Columns = append(a.Columns, p.newColumn())
	if list {
		for p.accept(",") {
			a.Columns = append(a.Columns, p.newColumn())
		}
		p.expect(")")
	}
	p.accept(";")
	return a, p.err == nil && p.peek().kind == endToken
}

func (p *parser) newColumn() NewColumn {
	start := p.peek().start
	name := p.name()
	for depth := 0; p.peek().kind != endToken; p.pos++ {
		if depth == 0 && p.peek().is(",", ")", ";") {
			break
		}
		if p.peek().is("<") {
			depth++
		}
		if p.peek().is(">") {
			depth--
		}
	}
	return NewColumn{Name: name, definition: p.text[start:p.peek().start]}
}

// Unconditional returns the statement without IF NOT EXISTS.
func (a AddColumns) Unconditional() string {
	var definitions []string
	for _, c := range a.Columns {
		definitions = append(definitions, c.definition)
	}
	return a.start + "(" + strings.Join(definitions, ", ") + ")"
}
