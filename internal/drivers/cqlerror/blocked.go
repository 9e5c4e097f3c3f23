package cqlerror

// BlockedRemedy starts the last part of the text of a cassandra.BlockedError. Journals store that text, and the command replaces that part.
const BlockedRemedy = "repair the cause, or give the statement up with "
