-- The schema of the journal of sales, for the shops and the office.
return [[
syntax = "proto3";

message Sale {
  string sku = 1;
  int32 quantity = 2;
  int64 cents = 3;
}
]]
