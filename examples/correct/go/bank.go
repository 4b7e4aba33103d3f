package main

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"math/rand"
	"time"

	"github.com/lib/pq"
)

type transfer struct{ From, To, Amount int }

// bank moves money between accounts in serializable transactions of PostgreSQL.
func bank() {
	db, err := sql.Open("postgres", "host=postgres user=service dbname=postgres sslmode=disable connect_timeout=2")
	if err != nil {
		log.Fatal(err)
	}
	db.SetMaxOpenConns(4)
	db.SetMaxIdleConns(4)
	serve(map[string]handler{
		"setup": route(func(ctx context.Context, _ string, balances []int64) (any, error) {
			const create = `INSERT INTO accounts SELECT n - 1, balance
				FROM unnest($1::int[]) WITH ORDINALITY AS given (balance, n) ON CONFLICT DO NOTHING`
			_, err := db.ExecContext(ctx, create, pq.Array(balances))
			return nil, err
		}),
		"read": route(func(ctx context.Context, _ string, _ any) (any, error) {
			var balances pq.Int64Array
			err := db.QueryRowContext(ctx, "SELECT array_agg(balance ORDER BY id) FROM accounts").Scan(&balances)
			return balances, err
		}),
		"transfer": route(func(ctx context.Context, _ string, t transfer) (any, error) {
			for delay := 5 * time.Millisecond; ; delay *= 2 {
				err := t.run(ctx, db)
				// Class 40 has serialization failures and deadlocks, which roll the transaction back.
				var failure *pq.Error
				if !errors.As(err, &failure) || failure.Code.Class() != "40" {
					return nil, err
				}
				time.Sleep(time.Duration(rand.Int63n(int64(delay))))
			}
		}),
	})
}

func (t transfer) run(ctx context.Context, db *sql.DB) error {
	tx, err := db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelSerializable})
	if err != nil {
		return err
	}
	defer tx.Rollback()
	var balance int
	if err := tx.QueryRowContext(ctx, "SELECT balance FROM accounts WHERE id = $1", t.From).Scan(&balance); err != nil {
		return err
	}
	if balance < t.Amount {
		return errRefused
	}
	const move = "UPDATE accounts SET balance = balance + $3 * ((id = $2)::int - (id = $1)::int) WHERE id IN ($1, $2)"
	if _, err := tx.ExecContext(ctx, move, t.From, t.To, t.Amount); err != nil {
		return err
	}
	return tx.Commit()
}
