package cqlcheck

// CreateTable is the start of a CREATE TABLE statement. Keyspace is empty if the statement names none.
type CreateTable struct {
	Keyspace, Table string
	IfNotExists     bool
}

// ParseCreateTable reports whether a statement creates a table, and which one. It does not check the rest of the statement.
func ParseCreateTable(cql string) (c CreateTable, ok bool) {
	tokens, text, err := lex(cql)
	if err != nil {
		return c, false
	}
	p := &parser{tokens: tokens, text: text}
	p.expect("create")
	p.expect("table", "columnfamily")
	c.IfNotExists = p.accept("if")
	if c.IfNotExists {
		p.expect("not")
		p.expect("exists")
	}
	c.Table = p.name()
	if p.accept(".") {
		c.Keyspace = c.Table
		c.Table = p.name()
	}
	return c, p.err == nil
}
