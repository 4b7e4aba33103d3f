package main

import (
	"context"
	"fmt"
)

// lists runs transactions over lists in bbolt. A step is a function, a key and a value.
func lists() {
	db := openStore()
	serve(map[string]handler{
		"txn": route(func(_ context.Context, _ string, steps [][3]any) (any, error) {
			db.update(func(b bucket) {
				for i, step := range steps {
					var list []any
					b.load(fmt.Sprint(step[1]), &list)
					if step[0] == "append" {
						b.save(fmt.Sprint(step[1]), append(list, step[2]))
					} else {
						steps[i][2] = list
					}
				}
			})
			return steps, nil
		}),
	})
}
