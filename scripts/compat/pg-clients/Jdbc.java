import java.sql.*;
import java.util.*;

/**
 * Jdbc PORT: tests pgJDBC with metadata, text and binary prepared statements, paging and batches.
 */
class Jdbc {
    static void check(boolean ok, Object what) {
        if (!ok) throw new AssertionError(what);
    }

    static List<String> names(ResultSet rows, String column) throws SQLException {
        List<String> out = new ArrayList<>();
        while (rows.next()) out.add(rows.getString(column));
        return out;
    }

    public static void main(String[] args) throws SQLException {
        try (Connection c = DriverManager.getConnection("jdbc:postgresql://127.0.0.1:" + args[0] + "/alluvium", "admin", "secret")) {
            DatabaseMetaData m = c.getMetaData();
            check(names(m.getTables(null, "public", "%", new String[] {"TABLE"}), "TABLE_NAME").contains("orders"), "getTables");
            check(names(m.getColumns(null, "public", "orders", "%"), "COLUMN_NAME").subList(0, 2).equals(List.of("id", "buyer")), "getColumns");
            check(names(m.getIndexInfo(null, "public", "orders", false, true), "INDEX_NAME").contains("orders_customer"), "getIndexInfo");
            names(m.getPrimaryKeys(null, "public", "orders"), "COLUMN_NAME");
            names(m.getImportedKeys(null, "public", "orders"), "FKTABLE_NAME");
            names(m.getTypeInfo(), "TYPE_NAME");
            names(m.getFunctions(null, null, "tax%"), "FUNCTION_NAME");
            try (Statement s = c.createStatement()) {
                s.execute("create table by_jdbc (id bigint, at timestamp, price numeric(10,2), tags text[])");
            }
            c.setAutoCommit(false);
            try (PreparedStatement p = c.prepareStatement("insert into by_jdbc values (?, ?, ?, ?)")) {
                for (int i = 1; i <= 1000; i++) {
                    p.setLong(1, i);
                    p.setTimestamp(2, Timestamp.valueOf("2024-02-29 12:00:00"));
                    p.setBigDecimal(3, new java.math.BigDecimal(i + ".25"));
                    p.setArray(4, c.createArrayOf("text", new String[] {"a", null}));
                    p.addBatch();
                }
                check(p.executeBatch().length == 1000, "executeBatch");
            }
            c.commit();
            try (PreparedStatement p = c.prepareStatement("select * from by_jdbc where id > ? order by id")) {
                p.setFetchSize(64);
                for (int round = 0; round < 8; round++) { // binary format from the fifth execution
                    p.setLong(1, round);
                    ResultSet r = p.executeQuery();
                    int n = 0;
                    while (r.next()) {
                        n++;
                        check(r.getBigDecimal("price").toPlainString().equals(r.getLong("id") + ".25"), "price");
                        check(r.getTimestamp("at").toString().equals("2024-02-29 12:00:00.0"), "at");
                        check(((String[]) r.getArray("tags").getArray()).length == 2, "tags");
                    }
                    check(n == 1000 - round, n);
                }
                check("by_jdbc".equals(p.getMetaData() == null ? "" : ((org.postgresql.PGResultSetMetaData) p.getMetaData()).getBaseTableName(1)), "table name");
            }
            c.commit();
            try (Statement s = c.createStatement()) {
                s.execute("drop table by_jdbc");
                c.commit();
            }
            System.out.println("pgJDBC " + m.getDriverVersion() + " reads and writes");
        }
    }
}
