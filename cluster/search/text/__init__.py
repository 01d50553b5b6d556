"""The words of TEXT and TAG fields: their postings, patterns, stems and positions."""
