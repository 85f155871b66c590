package main

import "testing"

func TestOnlyCodeWithoutEffectIsAMistake(t *testing.T) {
	for statement, want := range map[string]int{
		`key := os.Getenv("KEY")`:       1,
		`time.AfterFunc(delay, send)`:   1,
		`calls.Add.With(request)`:       1,
		`stead.Reject(code, "no")`:      1,
		`return stead.Reject(code, "")`: 0,
		`ctx.Effect(add.With(request))`: 0,
		`logger.With("a", 1).Info("b")`: 0,
	} {
		if got := findMistakes("main.go", "package main; func f() { "+statement+" }"); len(got) != want {
			t.Errorf("%s: got %q", statement, got)
		}
	}
}
