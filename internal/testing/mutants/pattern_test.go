package mutants

const (
	addedPartitionsFile = "kafka/internal/worker/added_partitions.go"
	patternFile         = "internal/drivers/kafkaname/pattern.go"
)

// patternMutants break the choice of topics by a pattern.
var patternMutants = []mutant{
	{"a pattern matches a part of a name", patternFile, []string{"p.expression.FindString(topic) != topic", "!p.expression.MatchString(topic)"}, "TestPatternMatchesOnly", "internal/drivers/kafkaname"},
	{"a pattern matches the group's own topics", patternFile, []string{" && !p.isOwn(topic)", ""}, "TestBroadPattern", ""},
	{"a pattern matches the dead-letter topic", "kafka/topic_pattern.go", []string{"pattern(c.DeadLetterTopic)", "pattern()"}, "TestBroadPattern", ""},
	{"a pattern is accepted with state", "kafka/worker_config.go", []string{`!c.aligned() || c.TopicPattern == ""`, "true"}, "TestInvalidPatterns", ""},
	{"a topic that appears during a stop gets the start offset", addedPartitionsFile, []string{
		`if log.Hint(firstPatternScope, key) != "" {`, "if false {", " || patterns.match(name)", " || patterns == nil && false",
	}, "TestStartOffsetAppliesOnly", ""},
	{"the topics of a pattern's first start count as new", addedPartitionsFile, []string{"log.PutHints(ctx, hints)", "log.PutHints(ctx, hints[:0])"}, "TestStartOffsetAppliesOnly", ""},
	{"a wider pattern skips a new topic of the former one", addedPartitionsFile, []string{" || patterns.match(name)", " || patterns == nil && false"}, "TestDeploysBetweenLists", ""},
	{"a list skips a new topic of a former pattern", addedPartitionsFile, []string{" || patterns.match(in.key.Topic)", " || patterns == nil && false"}, "TestDeploysBetweenLists", ""},
	{"a new topic causes no rebalance", "kafka/internal/worker/pattern.go", []string{"w.member.Resubscribe()", ""}, "TestStartOffsetAppliesOnly", ""},
	{"a renamed sink with a pattern starts from the beginning", otherGroupsFile, []string{"t.control.Consumes(path.Dir(partition))", "slices.Contains(t.Kafka.Topics, path.Dir(partition))"}, "TestRenamedGroupWithAPattern", "sink"},
	{"a pattern overrides Config.Accept", "internal/sinks/sinkrun/write.go", []string{" && !t.HasAccept", ""}, "TestAcceptDecidesOn", "sink"},
}
