package mutants

const shardHTTP = "ownership/shard/shardhttp/"

// shardHTTPMutants are of the rules by which a request runs at most once, and every wait ends.
var shardHTTPMutants = []mutant{
	{"a request is resent after its connection failed", shardHTTP + "forward.go", []string{"neverConnected := f.dialing.Load() && !f.connected.Load()", "neverConnected := f.dialing.Load()"}, "TestLostResponseIsNotResent", ""},
	{"a transport without a trace counts as never connected", shardHTTP + "forward.go", []string{"neverConnected := f.dialing.Load() && ", "neverConnected := "}, "TestTransportWithoutTraceIsNotTrusted", ""},
	{"the HTTP transport may replay a request without a body", shardHTTP + "body.go", []string{`out.TransferEncoding = []string{"identity"}`, "out.Body = nil"}, "TestLostResponseIsNotResent", ""},
	{"any 421 counts as a refusal", shardHTTP + "refusal.go", []string{" && response.Header.Get(nonceHeader) == nonce", ""}, "TestFunctionCannotRefuse", ""},
	{"the function sees the nonce of a forward", shardHTTP + "refusal.go", []string{"r.Header.Del(nonceHeader)", ""}, "TestFunctionCannotRefuse", ""},
	{"a receiver refuses a request that it has run", shardHTTP + "refusal.go", []string{"if x.ran {", "if false {"}, "TestSilentFunctionRunsOnce", ""},
	{"the function's error is taken for that of Do", shardHTTP + "local.go", []string{"if !x.ran {", "x.ran = x.ran && !errors.Is(err, shard.ErrNotOwner) && !errors.Is(err, shard.ErrUnavailable)\nif !x.ran {"}, "TestFunctionErrorIsNotResent", ""},
	{"a partly sent body is sent again", shardHTTP + "body.go", []string{"l.touched = true", ""}, "TestPartlySentBodyIsNotResent", ""},
	{"a forwarded request is forwarded again", shardHTTP + "handler.go", []string{`if nonce != "" {`, "if false {"}, "TestOneHop", ""},
	{"a forward to a frozen owner does not end", shardHTTP + "watch.go", []string{">= answerGrace:", ">= 100*answerGrace:"}, "TestFrozenOwner", ""},
	{"a slow request is taken for a frozen owner", shardHTTP + "watch.go", []string{"if owned {", "if false {"}, "TestMaxWaitBoundsOnlyTheWait", ""},
	{"a slow client is taken for a frozen owner", shardHTTP + "forward.go", []string{"f.silence.end()", ""}, "TestSlowClientOutlastsMove", ""},
	{"MaxWait cancels a running function", shardHTTP + "local.go", []string{"if !limit.Stop() {", "if false {"}, "TestMaxWaitBoundsOnlyTheWait", ""},
	{"a failed function's response looks complete", shardHTTP + "local.go", []string{"panic(http.ErrAbortHandler)\n\tcase", "case"}, "TestErrorAfterResponseBegan", ""},
	{"Serial is ignored", shardHTTP + "handler.go", []string{"\tif cfg.Serial {\n\t\trun", "\tif false {\n\t\trun"}, "TestSerialRequestsKeepTheirOrder", ""},
	{"a request's body is read in its turn", shardHTTP + "handler.go", []string{"if h.cfg.Serial {", "if false {"}, "TestStalledClientsHoldNoTurn", ""},
	{"a response is sent in its turn", shardHTTP + "serial.go", []string{"run(ctx, x, response, state)", "run(ctx, x, x.w, state)"}, "TestStalledClientsHoldNoTurn", ""},
	{"a forwarded request loses its place in the queue", shardHTTP + "serial.go", []string{"if x.senderDeadline.After(deadline) {", "if false {"}, "TestSerialRequestsKeepTheirOrder", ""},
	{"a hung request holds its key after a move", "ownership/shard/serial.go", []string{"if !open {", "if !open && false {"}, "TestAHungRequestDoesNotHoldItsKey", "ownership/shard/shardhttp"},
	{"a drain ignores stale routes", "ownership/shard/drain.go", []string{"case <-m.misrouted:", ""}, "TestDrainOutlastsStaleRoutes", "ownership/shard/shardhttp"},
	{"a failed serial request is acknowledged", shardHTTP + "serial.go", []string{"if err != nil && !response.isError() {", "if false {"}, "TestSerialErrorReplacesOnlyASuccess", ""},
}
