import io.apicurio.registry.utils.converter.avro.AvroData;
import java.io.*;
import java.nio.charset.StandardCharsets;
import java.util.*;
import org.apache.avro.generic.*;
import org.apache.avro.io.*;
import org.apache.kafka.connect.json.JsonConverter;

/** Turns each line of Kafka Connect's JSON into two: a schema of Avro, and the value in base64. */
class Avro {
    public static void main(String[] arguments) throws IOException {
        var json = new JsonConverter();
        json.configure(Map.of(), false);
        var avro = new AvroData(100);
        var lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = lines.readLine()) != null; ) {
            var data = json.toConnectData("", line.getBytes(StandardCharsets.UTF_8));
            var record = (GenericContainer) avro.fromConnectData(data.schema(), data.value());
            var bytes = new ByteArrayOutputStream();
            var encoder = EncoderFactory.get().directBinaryEncoder(bytes, null);
            new GenericDatumWriter<>(record.getSchema()).write(record, encoder);
            System.out.println(record.getSchema());
            System.out.println(Base64.getEncoder().encodeToString(bytes.toByteArray()));
        }
    }
}
