import com.zaxxer.hikari.HikariDataSource;
import java.io.IOException;
import java.sql.SQLException;

/** A queue of tickets in PostgreSQL, behind a pool of HikariCP. */
final class Tickets {
    private static final String TAKE =
            "DELETE FROM tickets WHERE id = (SELECT id FROM tickets ORDER BY id FOR UPDATE SKIP LOCKED LIMIT 1) RETURNING id";
    private static final HikariDataSource POOL = new HikariDataSource();

    public static void main(String[] arguments) throws IOException {
        POOL.setJdbcUrl("jdbc:postgresql://postgres/postgres?user=service&sslmode=disable&connectTimeout=2&socketTimeout=3");
        POOL.setMaximumPoolSize(2);
        POOL.setConnectionTimeout(1500);
        POOL.setValidationTimeout(1000);
        POOL.setInitializationFailTimeout(-1);
        Web.serve((function, value) -> switch (function) {
            case "enqueue" -> query("INSERT INTO tickets VALUES (?) RETURNING id", Long.parseLong(value));
            case "dequeue" -> query(TAKE);
            default -> query("SELECT count(*) FROM tickets");
        });
    }

    private static Long query(String sql, long... parameters) throws SQLException {
        try (var connection = POOL.getConnection(); var statement = connection.prepareStatement(sql)) {
            for (int i = 0; i < parameters.length; i++) {
                statement.setLong(i + 1, parameters[i]);
            }
            var rows = statement.executeQuery();
            return rows.next() ? rows.getLong(1) : null;
        }
    }
}
