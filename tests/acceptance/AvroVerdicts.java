import java.io.BufferedReader;
import java.io.InputStreamReader;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;

/** Prints Apache Avro's verdict for each line of input, which has a writer's schema, a tab and a reader's schema. */
public class AvroVerdicts {
    public static void main(String[] arguments) {
        new BufferedReader(new InputStreamReader(System.in)).lines().forEach(line -> System.out.println(verdict(line.split("\t"))));
    }

    static String verdict(String[] texts) {
        try {
            Schema writer = new Schema.Parser().parse(texts[0]), reader = new Schema.Parser().parse(texts[1]);
            var reasons = SchemaCompatibility.checkReaderWriterCompatibility(reader, writer).getResult().getIncompatibilities();
            return reasons.isEmpty() ? "compatible" : "incompatible " + reasons.get(0).getType();
        } catch (RuntimeException error) {
            // The comparison also throws, if a field's name and aliases match two fields of the writer.
            return "invalid";
        }
    }
}
