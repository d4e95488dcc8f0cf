package rmq.e2e;

import com.alibaba.fastjson2.JSON;
import java.io.BufferedOutputStream;
import java.io.IOException;
import java.io.OutputStream;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import org.apache.rocketmq.broker.filter.MessageEvaluationContext;
import org.apache.rocketmq.filter.expression.Expression;
import org.apache.rocketmq.filter.expression.MQFilterException;
import org.apache.rocketmq.filter.parser.SelectorParser;

/** Generates SQL92 expressions and messages from a fixed seed, and prints Java's verdicts as JSON lines. */
public final class SqlOracle {
    private static final int MESSAGES = 8;
    private static final String[] NAMES = {"a", "b", "A", "_in$1"};
    private static final String[] NUMBERS = {"0", "1", "5", "5L", "12", "-5", "+5", "2147483647", "2147483648",
        "-2147483648", "9007199254740993", "9223372036854775807", "5.", "5.0", ".5", "-5.5", "1e1", "50E-1", "05.5"};
    private static final String[] COMMON_VALUES = {"0", "1", "5", "12", "-5", "5.5", "true", "abc"};
    private static final String[] ODD_VALUES = {"", "+5", "05", " 5", "5 ", "5L", "5d", "5.f", "1e1", "1e", ".", "-", "+-5",
        "-0.0", "NaN", "-NaN", "nan", "inf", "Infinity", "-Infinity", "1e999", "0x5", "0x1.4p2", "５", "-١٢", "2147483648",
        "9007199254740992", "9223372036854775808", "TRUE", "false", "ab", "bc", "it's", "订单"};
    private static final String[] NOISE = {"(", ")", "'", "\"", ",", ".", "-", "--", "--x\n", "/**/", "/* * */", "/*", "\t",
        "\f", " ", "0", "e", "L", "!", "=", "é", " not ", " null ", " like ", " 0.0 ", "e999", "9999999999"};

    private final Random random = new Random(1);

    private SqlOracle() {
    }

    public static void main(String[] args) throws IOException {
        SqlOracle oracle = new SqlOracle();
        try (OutputStream out = new BufferedOutputStream(System.out)) {
            for (int left = Integer.parseInt(args[0]); left > 0; left--) {
                out.write(JSON.toJSONBytes(oracle.sample()));
                out.write('\n');
            }
        }
    }

    private Map<String, Object> sample() {
        String text = condition(random.nextInt(4));
        if (random.nextInt(4) == 0) {
            int at = random.nextInt(text.length());
            text = text.substring(0, at) + pick(NOISE) + text.substring(at + random.nextInt(2));
        }
        try {
            return Map.of("expression", text, "messages", verdicts(SelectorParser.parse(text)));
        } catch (MQFilterException e) {
            return Map.of("expression", text, "messages", List.of(), "error", String.valueOf(e.getCause()));
        }
    }

    private List<Map<String, Object>> verdicts(Expression expression) {
        List<Map<String, Object>> verdicts = new ArrayList<>();
        for (int i = 0; i < MESSAGES; i++) {
            Map<String, String> properties = new HashMap<>();
            for (String name : NAMES) {
                if (random.nextInt(5) > 0) {
                    properties.put(name, value());
                }
            }
            boolean selected;
            try {
                selected = Boolean.TRUE.equals(expression.evaluate(new MessageEvaluationContext(properties)));
            } catch (ClassCastException e) {
                // Java 5.5.0 fails on TRUE = property, although it evaluates property = TRUE.
                continue;
            } catch (Exception e) {
                // The broker skips a message whose evaluation fails.
                selected = false;
            }
            verdicts.add(Map.of("properties", properties, "selected", selected));
        }
        return verdicts;
    }

    private String condition(int depth) {
        if (depth > 0) {
            String inner = condition(depth - 1);
            return switch (random.nextInt(8)) {
                case 0, 1 -> pick("", "NOT ", "NOT ") + "(" + inner + ")";
                case 2 -> "(" + inner + ")" + comparison();
                case 3 -> pick("not " + inner, inner + " is null", inner + " = FALSE", "a > -(" + inner + ")");
                default -> inner + pick(" AND ", " or ") + condition(depth - 1);
            };
        }
        return (random.nextInt(8) > 0 ? pick(NAMES) : operand()) + comparison();
    }

    private String comparison() {
        String not = pick(" ", " ", " NOT ");
        return switch (random.nextInt(9)) {
            case 0, 1 -> pick(" = ", "<>") + pick(operand(), string());
            case 2 -> pick(" IS NULL", " is not null", " = TRUE", "");
            case 3 -> not + "Between " + operand() + " and " + operand();
            case 4 -> not + "IN (" + string() + pick("", ", " + string() + "," + string()) + ")";
            case 5 -> not + pick("contains ", "STARTSWITH ", "endsWith ") + string();
            default -> pick(" < ", "<=", ">", " >= ") + operand();
        };
    }

    private String operand() {
        return switch (random.nextInt(10)) {
            case 0 -> pick("TRUE", "false", "NULL", "-a", "(b)", string());
            case 1, 2 -> pick(NAMES);
            default -> pick(NUMBERS);
        };
    }

    private String string() {
        return "'" + value().replace("'", "''") + "'";
    }

    private String value() {
        return pick(random.nextInt(3) > 0 ? COMMON_VALUES : ODD_VALUES);
    }

    private String pick(String... choices) {
        return choices[random.nextInt(choices.length)];
    }
}
