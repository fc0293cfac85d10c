CREATE TABLE own (
  id BINARY(16) PRIMARY KEY DEFAULT (UUID_TO_BIN(UUID())),
  doc JSON NOT NULL DEFAULT (JSON_OBJECT()),
  word VARCHAR(9) COLLATE utf8mb4_0900_bin,
  twice VARCHAR(18) AS (CONCAT(word, word)) STORED NOT NULL,
  place POINT SRID 4326,
  copy VARCHAR(9) COLLATE utf8mb4_de_pb_0900_ai_ci,
  KEY special ((LOWER(word))),
  KEY (word) INVISIBLE,
  CHECK (word = 'never') NOT ENFORCED
);
CREATE TRIGGER copied BEFORE INSERT ON own FOR EACH ROW SET NEW.copy = NEW.doc->>'$.a';
INSERT INTO own (word) VALUES ('a');
CREATE VIEW native AS SELECT BIN_TO_UUID(id) i FROM own;
